package compatibility_test

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// This file has the methods of the client program that the release of format 1 cannot compile.

// OpenGroups is Open for addresses with the option ?groups=.
func (c *Client) OpenGroups(s Settings, _ *Nothing) (err error) {
	c.lockers, err = groups.Open(s.URLs, c.options(s)...)
	return err
}

func (c *Client) MinHold(r Request, g *Grant) error { return c.lock(r, g, redlock.MinHold(r.Duration)) }

// LockWithDeadline waits for an exclusive lock with a context that expires after r.Duration, so that a missed deadline
// can demote the call. A timeout sets g.Refused.
func (c *Client) LockWithDeadline(r Request, g *Grant) error {
	return c.acquireAndStore(r, g, func(ctx context.Context) (handle, Grant, error) {
		ctx, cancel := context.WithTimeout(ctx, r.Duration)
		defer cancel()
		lock, err := c.lockers.For(r.Name).Lock(ctx, r.Name)
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, Grant{Refused: true}, nil
		}
		if err != nil {
			return nil, Grant{}, err
		}
		return lock, grantOf(lock), nil
	})
}

// CustomTTL acquires an automatically renewed lock whose TTL differs from the Locker's.
func (c *Client) CustomTTL(r Request, g *Grant) error { return c.lock(r, g, redlock.TTL(r.Duration)) }

// MultiPermit acquires all permits of a semaphore, up to the size limit of a multi-lock.
func (c *Client) MultiPermit(r Request, g *Grant) error {
	const maxMultiLockSize = 100
	semaphore := c.lockers.For(r.Name).Semaphore(r.Name, r.Permits)
	return c.acquireMulti(r, g, multilock.Permits(semaphore, min(r.Permits, maxMultiLockSize)))
}

// Leader campaigns for leadership. Elections have no equivalent of TryLock, so a one-second campaign replaces it.
func (c *Client) Leader(r Request, g *Grant) error {
	election := leader.New(c.lockers.For(r.Name), r.Name, holderMeta)
	return c.acquireAndStore(r, g, func(ctx context.Context) (handle, Grant, error) {
		if !r.Wait {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Second)
			defer cancel()
		}
		term, err := election.Campaign(ctx)
		if err != nil {
			return nil, Grant{}, err
		}
		return termHandle{term}, Grant{Token: term.Token()}, nil
	})
}

// termHandle adapts a leadership term to handle.
type termHandle struct{ term *leader.Term }

// Extend only checks that the term has not ended, because a term renews itself.
func (h termHandle) Extend(context.Context) error { return context.Cause(h.term.Context()) }

func (h termHandle) Unlock(ctx context.Context) error { return h.term.Resign(ctx) }
