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
	modelNodes(3).run(t, func(f *client) {
		var c *client
		var closeErr error
		c = f.newClient(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.TokenWrittenBack {
				closeErr = c.Close()
				c.assertNoKeys()
			}
		}))
		c.models[0].advanceTokenCounter(time.Hour)
		_ = c.acquireErr(tryLock)
		c.assertNoError(closeErr)
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrClosed)
	})
}

// A renewal and a release fail in the same batch. The observer of the renewal calls Shutdown, which blocks the delivery of the release's result. Shutdown must still finish after the outage.
func TestObserverMayCallShutdownDuringAnOutage(t *testing.T) {
	embeddedNodes(1).run(t, func(f *client) {
		var c *client
		var once sync.Once
		shutDown := make(chan error, 1)
		c = f.newDirectClient(redlock.WithNodeTimeout(nodeTimeout), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.RenewEnded && e.Err != nil {
				once.Do(func() { shutDown <- c.Shutdown(c.ctxWithTimeout(time.Minute)) })
			}
		}))
		lock := c.mustHoldOnAllNodes(hourLease)
		c.mustLock(c.Lock(background, "renewed"))
		// Both wait behind another request, and then share a batch.
		only := c.embedded.Node(0)
		only.Delay(100 * ms)
		startCallAfter(renewalInterval-100*ms, c.Ready)
		unlocked := startCallAfter(renewalInterval+80*ms, lock.Unlock)
		time.AfterFunc(renewalInterval+110*ms, only.Cut)
		time.AfterFunc(20*sec, only.Mend)
		c.assertNoError(<-shutDown)
		c.assertElapsedBetween(20*sec, 25*sec)
		c.assertErrorIs(unlocked(), redlock.ErrNoQuorum)
		c.assertNoKeysMatching("x")
	})
}
