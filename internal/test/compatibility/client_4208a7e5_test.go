package compatibility_test

import (
	"context"
	"errors"
)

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
