package redlock_test

import (
	"context"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/quorumlock/redlock/redlock"
)

// A Locker that receives messages must not keep a detached lock, which refers to the values of its caller's context.
func TestDetachedLockIsGarbage(t *testing.T) {
	for name, isHandedOver := range map[string]bool{"taken in a round": false, "handed over": true} {
		embeddedNodes(1).subtest(t, name, func(f *client) {
			c := f.newDirectClient()
			holder, held, waiter := c.enqueueBehindHolder()
			waiter.cancel()
			time.Sleep(100 * ms)
			if isHandedOver {
				time.AfterFunc(100*ms, func() { holder.unlock(held) })
			} else {
				holder.unlock(held)
			}

			request := new([1024]byte)
			weakRequest := weak.Make(request)
			lock, err := c.Lock(context.WithValue(background, contextKey{}, request), "x")
			c.assertNoError(err)
			c.assertEqual("handed over", c.lastEvent(redlock.AcquireEnded).Handed, isHandedOver)
			c.assertNoError(errOf(lock.Detach()))
			time.Sleep(2 * sec)
			runtime.GC()
			runtime.GC()
			c.assertTrue(weakRequest.Value() == nil, "the value of the context is still in memory")
		})
	}
}
