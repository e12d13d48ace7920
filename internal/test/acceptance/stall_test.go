package acceptance_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// R7: a node that stalls. These are the defaults for a TTL of 10 s.
const (
	defaultNodeTimeout  = 250 * time.Millisecond
	defaultStallTimeout = 3 * time.Second
)

// lockerWithDefaults has no explicit node timeout. It returns between two periodic checks of the nodes.
func (t *bed) lockerWithDefaults(clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l := t.bootstrap(t.closing(redlock.New(clients, opts...)))
	t.unlock(t.try(l, "loads the scripts"))
	time.Sleep(100 * time.Millisecond)
	return l
}

// stall pauses nodes, and resumes them after d.
func stall(nodes []*server, d time.Duration) {
	each(nodes, (*server).Pause)
	time.AfterFunc(d, func() { each(nodes, (*server).Resume) })
}

// takes checks how long f runs in a bubble.
func (t *bed) takes(what string, want time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	took := time.Since(began)
	t.check(want <= took && took <= want+time.Millisecond, "%s took %v, want %v", what, took, want)
}

// failsAfter checks that a TryLock finds no majority, and how long that takes.
func (t *bed) failsAfter(want time.Duration, l *redlock.Locker, opts ...redlock.LockOption) {
	t.Helper()
	t.takes("TryLock", want, func() { t.fails(errOf(l.TryLock(t.ctx(), "x", opts...)), redlock.ErrNoQuorum) })
}

func TestCallsOutlastAStall(t *testing.T) {
	t.Parallel()
	calls := map[string]func(*bed, *redlock.Locker, *redlock.Lock){
		"TryLock": func(t *bed, l *redlock.Locker, _ *redlock.Lock) { t.unlock(t.try(l, "x")) },
		"Fair":    func(t *bed, l *redlock.Locker, _ *redlock.Lock) { t.unlock(t.lock(l, "x", redlock.Fair())) },
		"Extend":  func(t *bed, _ *redlock.Locker, held *redlock.Lock) { t.ok(held.Extend(t.ctx())) },
		"Unlock":  func(t *bed, _ *redlock.Locker, held *redlock.Lock) { t.ok(held.Unlock(t.ctx())) },
		"Ready":   func(t *bed, l *redlock.Locker, _ *redlock.Lock) { t.ok(l.Ready(t.ctx())) },
		"List":    func(t *bed, l *redlock.Locker, _ *redlock.Lock) { t.ok(errOf(l.List(t.ctx(), ""))) },
		"a permit": func(t *bed, l *redlock.Locker, _ *redlock.Lock) {
			t.unlock(t.got(l.Semaphore("s", 2).TryAcquire(t.ctx())))
		},
		"a set": func(t *bed, l *redlock.Locker, _ *redlock.Lock) {
			t.ok(errOf(multilock.New(l, "a", "b").TryLock(t.ctx())))
		},
	}
	// The periodic check comes 900 ms into each stall.
	stalls := []struct{ length, callAt time.Duration }{
		{length: 800 * time.Millisecond},
		{length: 2 * time.Second},
		{length: 2900 * time.Millisecond, callAt: 2 * time.Second},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{1, 3} {
				for _, s := range stalls {
					inBubble(t, func(t *bed) {
						l := t.lockerWithDefaults(t.Clients()[:size])
						held := t.try(l, "held")
						time.Sleep(time.Millisecond)
						stall(t.Nodes()[:size/2+1], s.length)
						time.Sleep(s.callAt)
						t.takes(fmt.Sprintf("%+v on %d nodes", s, size), s.length-s.callAt, func() { call(t, l, held) })
					})
				}
			}
		})
	}
}

func TestRenewalsOutlastAStall(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"alone"}, {"in a", "bundle"}} {
		inBubble(t, func(t *bed) {
			var failures atomic.Int64
			l := t.lockerWithDefaults(t.Clients()[:1], redlock.WithObserver(func(_ context.Context, e redlock.Event) {
				if e.Err != nil {
					failures.Add(1)
				}
			}))
			locks := t.holdEach(l, names...)
			time.Sleep(3 * time.Second)
			stall(t.Nodes()[:1], 2*time.Second)
			time.Sleep(10 * time.Second)
			t.unlock(locks...)
			t.check(failures.Load() == 0, "%v: %d events with an error", names, failures.Load())
		})
	}
}

// The server's binding to the node lapses during a stall that outlasts its connection (R8).
func TestNewConnectionDuringAStall(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.lockerWithDefaults(t.Clients()[:1])
		stall(t.Nodes()[:1], 2900*time.Millisecond)
		t.takes("on a second connection", 2900*time.Millisecond, func() { t.unlock(t.try(l, "x")) })
		// The first copy of the acquire may run after the release. The next stall must not hold up its clean-up (R6).
		time.Sleep(time.Millisecond)
		t.all(t.Nodes()[:1], "x", "")

		stall(t.Nodes()[:1], 2500*time.Millisecond)
		t.takes("New", defaultNodeTimeout, func() { l = t.closing(redlock.New(t.Clients()[:1])) })
		t.takes("on a first connection", 2500*time.Millisecond-defaultNodeTimeout, func() { t.unlock(t.try(l, "x")) })
	})
}

func TestLimitsOfTheWaitForASilentNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options []redlock.Option
		lock    []redlock.LockOption
		want    time.Duration
	}{
		"at most 3 s":               {want: defaultStallTimeout},
		"a third of the TTL":        {options: []redlock.Option{redlock.WithTTL(6 * time.Second)}, want: 2 * time.Second},
		"a third of a lock's TTL":   {lock: []redlock.LockOption{redlock.TTL(3 * time.Second)}, want: time.Second},
		"half of the validity":      {options: []redlock.Option{redlock.WithDrift(0.8)}, want: 999 * time.Millisecond},
		"a third of the quarantine": {options: []redlock.Option{redlock.WithMinQuarantine(3 * time.Second)}, want: time.Second},
		"an explicit node timeout":  {options: []redlock.Option{redlock.WithNodeTimeout(defaultNodeTimeout)}, want: defaultNodeTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *bed) {
				l := t.lockerWithDefaults(t.Clients()[:1], c.options...)
				t.Node(0).Pause()
				t.failsAfter(c.want, l, c.lock...)
			})
		})
	}
}

func TestCallerLimitsTheWaitForASilentNode(t *testing.T) {
	t.Parallel()
	const limit = 400 * time.Millisecond
	for name, call := range map[string]func(*bed, *redlock.Locker, *redlock.Lock) error{
		"Wait": func(t *bed, l *redlock.Locker, _ *redlock.Lock) error {
			return errOf(l.Lock(t.ctx(), "x", redlock.Wait(limit)))
		},
		"Wait for a permit": func(t *bed, l *redlock.Locker, _ *redlock.Lock) error {
			return errOf(l.Semaphore("s", 2).Acquire(t.ctx(), redlock.Wait(limit)))
		},
		"Wait of TryLock": func(t *bed, l *redlock.Locker, _ *redlock.Lock) error {
			return errOf(l.TryLock(t.ctx(), "x", redlock.Wait(limit)))
		},
		"Wait of TryAcquire": func(t *bed, l *redlock.Locker, _ *redlock.Lock) error {
			return errOf(l.Semaphore("s", 2).TryAcquire(t.ctx(), redlock.Wait(limit)))
		},
		"Wait of a set's TryLock": func(t *bed, l *redlock.Locker, _ *redlock.Lock) error {
			return errOf(multilock.New(l, "x", "y").TryLock(t.ctx(), redlock.Wait(limit)))
		},
		"the context of TryLock": func(t *bed, l *redlock.Locker, _ *redlock.Lock) error {
			return errOf(l.TryLock(t.within(limit), "x"))
		},
		"the context of Unlock": func(t *bed, _ *redlock.Locker, held *redlock.Lock) error { return held.Unlock(t.within(limit)) },
	} {
		inBubble(t, func(t *bed) {
			l := t.lockerWithDefaults(t.Clients()[:1])
			held := t.try(l, "held")
			t.Node(0).Pause()
			t.takes(name, limit, func() { t.check(call(t, l, held) != nil, "%s: no error", name) })
		})
	}
}

// Unlock then waits for the releases of two values.
func TestContextLimitsAnUnlockDuringADowngrade(t *testing.T) {
	t.Parallel()
	const limit = 400 * time.Millisecond
	inBubble(t, func(t *bed) {
		held := t.try(t.lockerWithDefaults(t.Clients()[:1]), "x")
		t.Node(0).Pause()
		var downgrade sync.WaitGroup
		downgrade.Go(func() { _ = held.Downgrade(t.ctx()) })
		time.Sleep(time.Millisecond)
		t.takes("Unlock", limit, func() {
			t.fails(held.Unlock(t.within(limit)), redlock.ErrNoQuorum, context.DeadlineExceeded)
		})
		downgrade.Wait()
	})
}

// The release waits behind another request, so it is sent only when the stall has ended.
func TestMinHoldIsNotProlongedByAStall(t *testing.T) {
	t.Parallel()
	const minHold, stallLength = 8 * time.Second, 2 * time.Second
	inBubble(t, func(t *bed) {
		l := t.lockerWithDefaults(t.Clients()[:1])
		held := t.got(l.TryLock(t.ctx(), "x", redlock.MinHold(minHold)))
		stall(t.Nodes()[:1], stallLength)
		t.check(l.Ready(t.within(time.Millisecond)) != nil, "a paused node is ready")
		t.unlock(held)
		left := t.left(t.Node(0), "x")
		t.check((left-(minHold-stallLength)).Abs() <= 2*time.Millisecond, "the name stays taken for %v", left)
	})
}

func TestNodeThatIsDownFailsCallsAtOnce(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.lockerWithDefaults(t.Clients()[:1])
		t.Node(0).Pause()
		t.failsAfter(defaultStallTimeout, l)
		t.failsAfter(0, l)
		t.Node(0).Resume()
		t.unlock(t.lock(l, "x")) // The late grant is released (R5).
		t.Node(0).Kill()
		t.failsAfter(0, l)
	})
}

// The three nodes that answer are split, so only the two that hang could decide each round.
func TestHungMinorityGetsOnlyTheNodeTimeout(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.lockerWithDefaults(t.Clients())
		t.do(t.Node(0), "set", "x", "other", "px", time.Minute.Milliseconds())
		each(t.Nodes()[3:], (*server).Pause)
		for _, want := range []time.Duration{defaultNodeTimeout, defaultNodeTimeout, defaultNodeTimeout, 0, 0} {
			t.takes("a round", want, func() { t.check(errOf(l.Lock(t.ctx(), "x", redlock.Wait(0))) != nil, "the lock was granted") })
		}
	})
	inBubble(t, func(t *bed) {
		l := t.lockerWithDefaults(t.Clients())
		t.do(t.Node(0), "set", "x", "other", "px", time.Minute.Milliseconds())
		each(t.Nodes()[3:], (*server).Pause)
		stall(t.Nodes()[2:3], time.Second)
		t.takes("a round that a majority answers late", time.Second, func() { _, _ = l.TryLock(t.ctx(), "x") })
	})
}

// On one node, these calls do their own round trip.
func TestDirectSendsDuringAStall(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		l := t.bootstrap(t.closing(redlock.Open(t.URLs())))
		stall(t.Nodes(), 600*time.Millisecond)
		held := t.got(l.TryLock(context.Background(), "x"))

		time.Sleep(10 * time.Millisecond)
		t.Node(0).Pause()
		defer t.Node(0).Resume()
		t.prompt(2*time.Second, func() {
			t.fails(held.Unlock(t.within(400*time.Millisecond)), redlock.ErrNoQuorum, context.DeadlineExceeded)
		})
	})
}

func TestLateExtendOutlastsAStallDespiteALongBackoff(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.lockerWithDefaults(t.Clients()[:1], redlock.WithRetry(func(int) time.Duration { return time.Second }))
		lock := t.got(l.TryLock(t.ctx(), "a", redlock.Lease(10*time.Second)))
		time.Sleep(time.Until(lock.Until()) - 1800*time.Millisecond)
		stall(t.Nodes()[:1], time.Second)
		t.ok(lock.Extend(t.ctx()))
	})
}

func TestLateExtendFailsNoOtherCallInAStall(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.lockerWithDefaults(t.Clients()[:1])
		lock := t.got(l.TryLock(t.ctx(), "a", redlock.Lease(10*time.Second)))
		time.Sleep(time.Until(lock.Until()) - 900*time.Millisecond)
		stall(t.Nodes()[:1], 700*time.Millisecond)
		extended := make(chan error)
		time.AfterFunc(10*time.Millisecond, func() { extended <- lock.Extend(t.ctx()) })
		t.ok(errOf(l.TryLock(t.ctx(), "b")))
		t.ok(<-extended)
	})
}
