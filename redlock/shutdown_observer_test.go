package redlock_test

import (
	"context"
	"testing"
	"time"

	. "github.com/quorumlock/redlock/redlock"
)

// The observer runs on the goroutine that must release the key of its attempt.
func TestObserverMayCallCloseDuringAnAttempt(t *testing.T) {
	modelled(3).play(t, func(f *client) {
		var c *client
		var closeErr error
		c = f.client(WithObserver(func(_ context.Context, e Event) {
			if e.Kind == TokenWrittenBack {
				closeErr = c.Close()
				c.empty()
			}
		}))
		c.masters[0].outrun(time.Hour)
		_ = c.err(trying)
		c.ok(closeErr)
		c.is(c.err(trying), ErrClosed)
	})
}
