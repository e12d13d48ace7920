package compatibility_test

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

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
