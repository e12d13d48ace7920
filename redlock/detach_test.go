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
		scripted(1).run(t, name, func(f *client) {
			c := f.plain()
			holder, held, waiter := c.behind()
			waiter.cancel()
			time.Sleep(100 * ms)
			if isHandedOver {
				time.AfterFunc(100*ms, func() { holder.unlock(held) })
			} else {
				holder.unlock(held)
			}

			request := new([1024]byte)
			weakRequest := weak.Make(request)
			k, err := c.Lock(context.WithValue(background, key{}, request), "x")
			c.ok(err)
			c.same("handed over", c.last(redlock.AcquireEnded).Handed, isHandedOver)
			c.ok(errOf(k.Detach()))
			time.Sleep(2 * sec)
			runtime.GC()
			runtime.GC()
			c.that(weakRequest.Value() == nil, "the value of the context is still in memory")
		})
	}
}
