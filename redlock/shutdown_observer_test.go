package redlock_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// The observer runs on the goroutine that must release the key of its attempt.
func TestObserverMayCallCloseDuringAnAttempt(t *testing.T) {
	modelled(3).play(t, func(f *client) {
		var c *client
		var closeErr error
		c = f.client(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.TokenWrittenBack {
				closeErr = c.Close()
				c.empty()
			}
		}))
		c.masters[0].outrun(time.Hour)
		_ = c.err(trying)
		c.ok(closeErr)
		c.is(c.err(trying), redlock.ErrClosed)
	})
}

// A renewal and a release fail together. The observer of the first holds up the news of the second.
func TestObserverMayCallShutdownDuringAnOutage(t *testing.T) {
	scripted(1).play(t, func(f *client) {
		var c *client
		var once sync.Once
		shutDown := make(chan error, 1)
		c = f.plain(redlock.WithNodeTimeout(nodeTimeout), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.RenewEnded && e.Err != nil {
				once.Do(func() { shutDown <- c.Shutdown(c.ending(time.Minute)) })
			}
		}))
		k := c.hold(forAnHour)
		c.must(c.Lock(background, "renewed"))
		// Both wait behind another request, and then share a batch.
		only := c.embedded.Node(0)
		only.Delay(100 * ms)
		beginAfter(third-100*ms, c.Ready)
		unlocked := beginAfter(third+80*ms, k.Unlock)
		time.AfterFunc(third+110*ms, only.Cut)
		time.AfterFunc(20*sec, only.Mend)
		c.ok(<-shutDown)
		c.within(20*sec, 25*sec)
		c.is(unlocked(), redlock.ErrNoQuorum)
		c.noneTaken("x")
	})
}
