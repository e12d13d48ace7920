package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// The answers to a look from before a lost round cause no further round.
func TestLookFromBeforeARound(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 3)
		a, b := f.locker(), f.locker()
		held, err := b.Lock(background, "x")
		must(t, held, err)
		waits := a.lock(background, "x")
		time.Sleep(200 * ms)
		var free box
		a.each(func(s *spy) { s.post, s.back = free.keep, 100*ms })
		unlock(t, held)
		for looks := a.asked(node.Enter); a.asked(node.Enter) == looks; {
			time.Sleep(ms)
		}
		time.Sleep(10 * ms)
		held, err = b.TryLock(background, "x")
		must(t, held, err)
		rounds := a.asked(node.Acquire)
		free.open()
		time.Sleep(900 * ms)
		still(t, "while it is held", waits)
		same(t, "rounds", a.asked(node.Acquire)-rounds, 1)
		unlock(t, held)
	})
}

// Two Fair calls of one Locker are served in their order, also beside a slow node (R14).
func TestFairBesideASlowNode(t *testing.T) {
	for _, kind := range []string{"free name", "held name", "held permit"} {
		bubble(t, kind, func(t *testing.T) {
			f := newTelling(t, 3)
			a := f.locker()
			if kind == "held name" {
				held, err := f.locker().Lock(background, "x")
				must(t, held, err)
				time.AfterFunc(150*ms, func() { unlock(t, held) })
			}
			a.each(func(s *spy) { s.back = 200 * ms }, 2)
			take := func() (*redlock.Lock, error) { return a.Lock(background, "x", redlock.Fair()) }
			if kind == "held permit" {
				held, err := f.locker().Semaphore("x", 1).Acquire(background)
				must(t, held, err)
				time.AfterFunc(150*ms, func() { unlock(t, held) })
				take = func() (*redlock.Lock, error) { return a.Semaphore("x", 1).Acquire(background, redlock.Fair()) }
			}
			served := make(chan string, 2)
			for _, who := range []string{"early", "late"} {
				go func() {
					k, err := take()
					only(t, who, err)
					served <- who
					unlock(t, k)
				}()
				time.Sleep(100 * ms)
			}
			same(t, "served first", <-served, "early")
			<-served
			time.Sleep(time.Second)
		})
	}
}
