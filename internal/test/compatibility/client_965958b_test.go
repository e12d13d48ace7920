package compatibility_test

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// OwnTTL takes a lock that renews itself for another time than the TTL of its Locker.
func (c *Client) OwnTTL(r Request, g *Grant) error { return c.lock(r, g, redlock.TTL(r.Duration)) }

// PermitSet takes as many permits of a semaphore as a set can have.
func (c *Client) PermitSet(r Request, g *Grant) error {
	const largestSet = 100
	semaphore := c.lockers.For(r.Name).Semaphore(r.Name, r.Permits)
	return c.takeSet(r, g, multilock.Permits(semaphore, min(r.Permits, largestSet)))
}

// Leader campaigns for an office. An election has no try, so a campaign of a second stands in for that.
func (c *Client) Leader(r Request, g *Grant) error {
	election := leader.New(c.lockers.For(r.Name), r.Name, holderMeta)
	return c.take(r, g, func(ctx context.Context) (holding, Grant, error) {
		if !r.Wait {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Second)
			defer cancel()
		}
		term, err := election.Campaign(ctx)
		if err != nil {
			return nil, Grant{}, err
		}
		return office{term}, Grant{Token: term.Token()}, nil
	})
}

// office makes a term a holding.
type office struct{ term *leader.Term }

// Extend only reports whether the term lasts, because it renews itself.
func (o office) Extend(context.Context) error { return context.Cause(o.term.Context()) }

func (o office) Unlock(ctx context.Context) error { return o.term.Resign(ctx) }
