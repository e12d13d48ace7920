package redlock_test

import (
	"testing"

	"github.com/quorumlock/redlock/redlock"
)

// Another library sends no release notification, so the waiter notices the deletion only at its next retry.
func TestWaiterBehindAnotherLibraryUsesRetryDelay(t *testing.T) {
	t.Parallel()
	modes := map[string][]redlock.Option{"defaults": nil, "best effort": {redlock.WithBestEffort()}}
	forEachCase(t, embeddedNodes(1), modes, func(f *client, opts []redlock.Option) {
		c := f.newDirectClient(append(opts, retryEvery(300*ms))...)
		f.plantForeignLock(defaultTTL)
		f.resetStopwatch()
		pending := c.startAcquire(blockingLock)
		f.sleepUntil(100 * ms)
		f.deleteKey("x")
		lock := pending.waitForLock()
		f.assertElapsedBetween(300*ms, 400*ms)
		f.unlock(lock)
	})
}
