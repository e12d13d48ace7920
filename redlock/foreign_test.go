package redlock_test

import (
	"testing"

	"github.com/quorumlock/redlock/redlock"
)

func TestWaiterBehindAnotherLibraryAsksAtThePaceOfWithRetry(t *testing.T) {
	t.Parallel()
	modes := map[string][]redlock.Option{"defaults": nil, "best effort": {redlock.WithBestEffort()}}
	rows(t, scripted(1), modes, func(f *client, opts []redlock.Option) {
		c := f.plain(append(opts, every(300*ms))...)
		f.seize(ttl)
		f.start()
		waits := c.ask(locking)
		f.at(100 * ms)
		f.del("x")
		k := waits.lock()
		f.within(300*ms, 400*ms)
		f.unlock(k)
	})
}
