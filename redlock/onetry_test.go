package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// All nodes have lost their data. All clients make one try and end, like cron jobs. One
// of them starts the quarantine. The first that comes a MaxTTL and a second later gets
// the lock, also if it does not hear at once of all nodes that have to catch up.
func TestOneTryEndsAQuarantine(t *testing.T) {
	for what, spoil := range map[string]func(f *redlocktest.Fleet, last bool){
		"new nodes":       func(*redlocktest.Fleet, bool) {},
		"one is away too": func(f *redlocktest.Fleet, _ bool) { f.Node(1).Cut() },
		"one comes late, one is slow": func(f *redlocktest.Fleet, last bool) {
			f.Node(1).Cut()
			if last {
				f.Node(1).Mend()
				f.Node(2).Delay(20 * ms)
			}
		},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			const maxTTL = 1500 * time.Millisecond
			fleet := redlocktest.New(t, 3)
			try := func(last bool) error {
				spoil(fleet, last)
				l, err := redlock.New(fleet.Clients(), redlock.WithTTL(maxTTL), redlock.WithMinQuarantine(maxTTL), redlock.WithNodeTimeout(250*ms))
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				k, err := l.TryLock(background, "x")
				if err == nil {
					err = k.Unlock(background)
				}
				return err
			}
			only(t, "the first", try(false), redlock.ErrNoQuorum)
			time.Sleep(maxTTL + time.Second)
			only(t, "the next", try(true))
		})
	}
}
