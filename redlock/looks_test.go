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

// skewed is a node whose clock is ahead by so many µs.
type skewed struct {
	*spy
	by uint64
}

func (s skewed) Send(req node.Request, done func(node.Reply)) {
	s.spy.Send(req, func(r node.Reply) {
		if r.Now > 0 {
			r.Now += s.by
		}
		done(r)
	})
}

func (s skewed) Listen(id string, hear func(node.Message), up func(bool)) (func(), bool) {
	return s.spy.Listen(id, func(m node.Message) { m.At += s.by; hear(m) }, up)
}

func fairCall(t *testing.T, l *redlock.Locker, who string, served chan<- string) {
	k, err := l.Lock(background, "x", redlock.Fair())
	if err == nil {
		served <- who
		unlock(t, k)
	}
}

// No waiter overtakes an earlier one of its Locker by correcting its ticket.
func TestCorrectionOvertakes(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 3)
		held, err := f.locker().Lock(background, "x")
		must(t, held, err)
		a := f.locker()
		l, err := redlock.NewNodes([]node.Node{a.spies[0], a.spies[1], skewed{a.spies[2], 800_000}})
		only(t, "NewNodes", err)
		defer l.Close()
		served := make(chan string, 2)
		a.each(func(s *spy) { s.cut = true }, 0)
		go fairCall(t, l, "early", served)
		time.Sleep(600 * ms)
		a.each(func(s *spy) { s.cut = false }, 0)
		go fairCall(t, l, "late", served)
		time.Sleep(3 * time.Second)
		unlock(t, held)
		same(t, "served first", <-served, "early")
		time.Sleep(3 * time.Second)
	})
}

// A waiter whose Wait is over makes no look only to correct its ticket.
func TestCorrectionAfterWait(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 3)
		held, err := f.locker().Lock(background, "x")
		must(t, held, err)
		a := f.locker()
		a.each(func(s *spy) { s.cut = true }, 2)
		began := time.Now()
		_, err = a.Lock(background, "x", redlock.Fair(), redlock.Wait(100*ms))
		only(t, "Lock", err, redlock.ErrHeld)
		if d := time.Since(began); d > 110*ms+nodeTimeout {
			t.Errorf("Wait(100ms) took %v", d)
		}
		unlock(t, held)
		time.Sleep(time.Second)
	})
}

// A node timeout may be longer than a heartbeat. A Wait still ends, with the answer to a look.
func TestLooksLongerThanAHeartbeat(t *testing.T) {
	for _, kind := range []string{"name", "permit"} {
		bubble(t, kind, func(t *testing.T) {
			f := newTelling(t, 3)
			ctx, cancel := deadline(time.Minute)
			defer cancel()
			take := func(l *listener, opts ...redlock.LockOption) (*redlock.Lock, error) {
				if kind == "permit" {
					return l.Semaphore("x", 1).Acquire(ctx, opts...)
				}
				return l.Lock(ctx, "x", opts...)
			}
			held, err := take(f.locker())
			must(t, held, err)
			a := f.locker(redlock.WithTTL(time.Second), redlock.WithMaxTTL(ttl), redlock.WithNodeTimeout(nodeTimeout))
			a.each(func(s *spy) { s.back = 150 * ms })
			began := time.Now()
			_, err = take(a, redlock.Fair(), redlock.Wait(time.Second))
			only(t, "the waiter", err, redlock.ErrHeld)
			if d := time.Since(began); d < time.Second || d > time.Second+nodeTimeout {
				t.Errorf("the Wait took %v", d)
			}
			unlock(t, held)
			time.Sleep(time.Second)
		})
	}
}

// A call that goes to the queues without a round has the events of a wait, if it has to wait.
func TestWaitWithoutARound(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newTelling(t, 3).locker()
		waits := func() (n int) {
			time.Sleep(100 * ms)
			a.mu.Lock()
			defer a.mu.Unlock()
			for _, e := range a.events {
				if e.Kind == redlock.WaitStarted {
					only(t, "WaitStarted", e.Err, redlock.ErrHeld)
					n++
				}
			}
			return n
		}
		ctx, cancel := deadline(time.Second)
		defer cancel()
		held, err := a.Lock(ctx, "x", redlock.Fair())
		must(t, held, err)
		same(t, "waits for a free name", waits(), 0)
		a.lock(ctx, "x", redlock.Fair())
		same(t, "waits with Fair", waits(), 1)
		a.lock(ctx, "x")
		same(t, "waits with a second waiter", waits(), 2)
		time.Sleep(time.Second)
		unlock(t, held)
	})
}
