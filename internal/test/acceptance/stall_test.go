package acceptance_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// These are the default timeouts for a TTL of 10 s. A call that cannot reach a quorum without a stalled node waits for
// the stall timeout instead of the node timeout (R7).
const (
	defaultNodeTimeout  = 250 * time.Millisecond
	defaultStallTimeout = 3 * time.Second
)

// lockerWithDefaults creates and bootstraps a Locker without testOptions. It returns between two periodic checks of the
// nodes.
func (t *fixture) lockerWithDefaults(clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	locker := t.mustBootstrap(t.mustOpen(redlock.New(clients, opts...)))
	t.mustUnlock(t.mustTryAcquire(locker, "loads the scripts"))
	time.Sleep(100 * time.Millisecond)
	return locker
}

// pauseFor pauses nodes, and resumes them after d.
func pauseFor(nodes []*server, d time.Duration) {
	forEach(nodes, (*server).Pause)
	time.AfterFunc(d, func() { forEach(nodes, (*server).Resume) })
}

// assertDuration checks that f takes the wanted time, or up to 1 ms more. It must run in a bubble.
func (t *fixture) assertDuration(what string, want time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	took := time.Since(began)
	t.assertTrue(want <= took && took <= want+time.Millisecond, "%s took %v, want %v", what, took, want)
}

// requireNoQuorumAfter checks that TryLock fails with ErrNoQuorum after the wanted time.
func (t *fixture) requireNoQuorumAfter(want time.Duration, locker *redlock.Locker, opts ...redlock.LockOption) {
	t.Helper()
	t.assertDuration("TryLock", want, func() {
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "x", opts...)), redlock.ErrNoQuorum)
	})
}

// A majority of the nodes stalls for less than the stall timeout. Each call succeeds as soon as the stall ends.
func TestCallsOutlastAStall(t *testing.T) {
	t.Parallel()
	calls := map[string]func(*fixture, *redlock.Locker, *redlock.Lock){
		"TryLock": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) {
			t.mustUnlock(t.mustTryAcquire(locker, "x"))
		},
		"Fair": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) {
			t.mustUnlock(t.mustAcquire(locker, "x", redlock.Fair()))
		},
		"Extend": func(t *fixture, _ *redlock.Locker, held *redlock.Lock) { require.NoError(t, held.Extend(t.ctx())) },
		"Unlock": func(t *fixture, _ *redlock.Locker, held *redlock.Lock) { require.NoError(t, held.Unlock(t.ctx())) },
		"Ready":  func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) { require.NoError(t, locker.Ready(t.ctx())) },
		"List": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) {
			require.NoError(t, errOf(locker.List(t.ctx(), "")))
		},
		"a permit": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) {
			t.mustUnlock(t.mustLock(locker.Semaphore("s", 2).TryAcquire(t.ctx())))
		},
		"a multi-lock": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) {
			require.NoError(t, errOf(multilock.New(locker, "a", "b").TryLock(t.ctx())))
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
					runOnFiveSimulatedNodes(t, func(t *fixture) {
						locker := t.lockerWithDefaults(t.Clients()[:size])
						held := t.mustTryAcquire(locker, "held")
						time.Sleep(time.Millisecond)
						pauseFor(t.Nodes()[:size/2+1], s.length)
						time.Sleep(s.callAt)
						t.assertDuration(fmt.Sprintf("%+v on %d nodes", s, size), s.length-s.callAt, func() {
							call(t, locker, held)
						})
					})
				}
			}
		})
	}
}

func TestRenewalsOutlastAStall(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"alone"}, {"in a", "bundle"}} {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			var failures atomic.Int64
			locker := t.lockerWithDefaults(t.Clients()[:1], redlock.WithObserver(func(_ context.Context, e redlock.Event) {
				if e.Err != nil {
					failures.Add(1)
				}
			}))
			locks := t.mustAcquireEach(locker, names...)
			time.Sleep(3 * time.Second)
			pauseFor(t.Nodes()[:1], 2*time.Second)
			time.Sleep(10 * time.Second)
			t.mustUnlock(locks...)
			t.assertTrue(failures.Load() == 0, "%v: %d events with an error", names, failures.Load())
		})
	}
}

// A stall that outlasts a connection also ends the binding between the node and its server (R8). Calls must wait for
// the new handshake, and succeed when the stall ends.
func TestNewConnectionDuringAStall(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerWithDefaults(t.Clients()[:1])
		pauseFor(t.Nodes()[:1], 2900*time.Millisecond)
		t.assertDuration("on a second connection", 2900*time.Millisecond, func() {
			t.mustUnlock(t.mustTryAcquire(locker, "x"))
		})
		// The original acquire may run after the release. The next stall must not delay its cleanup (R6).
		time.Sleep(time.Millisecond)
		t.waitForValue(t.Nodes()[:1], "x", "")

		pauseFor(t.Nodes()[:1], 2500*time.Millisecond)
		t.assertDuration("New", defaultNodeTimeout, func() { locker = t.mustOpen(redlock.New(t.Clients()[:1])) })
		t.assertDuration("on a first connection", 2500*time.Millisecond-defaultNodeTimeout, func() {
			t.mustUnlock(t.mustTryAcquire(locker, "x"))
		})
	})
}

// The stall timeout is how long a call waits for an unresponsive node that it needs for a quorum. Each case names the
// limit that decides when TryLock fails. The default TTL is 10 s.
func TestStallTimeoutLimits(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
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
			runOnFiveSimulatedNodes(t, func(t *fixture) {
				locker := t.lockerWithDefaults(t.Clients()[:1], tc.options...)
				t.Node(0).Pause()
				t.requireNoQuorumAfter(tc.want, locker, tc.lock...)
			})
		})
	}
}

func TestCallerLimitsTheWaitForAnUnresponsiveNode(t *testing.T) {
	t.Parallel()
	const limit = 400 * time.Millisecond
	for name, call := range map[string]func(*fixture, *redlock.Locker, *redlock.Lock) error{
		"Wait": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) error {
			return errOf(locker.Lock(t.ctx(), "x", redlock.Wait(limit)))
		},
		"Wait for a permit": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) error {
			return errOf(locker.Semaphore("s", 2).Acquire(t.ctx(), redlock.Wait(limit)))
		},
		"Wait of TryLock": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) error {
			return errOf(locker.TryLock(t.ctx(), "x", redlock.Wait(limit)))
		},
		"Wait of TryAcquire": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) error {
			return errOf(locker.Semaphore("s", 2).TryAcquire(t.ctx(), redlock.Wait(limit)))
		},
		"Wait of a multi-lock's TryLock": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) error {
			return errOf(multilock.New(locker, "x", "y").TryLock(t.ctx(), redlock.Wait(limit)))
		},
		"the context of TryLock": func(t *fixture, locker *redlock.Locker, _ *redlock.Lock) error {
			return errOf(locker.TryLock(t.timeoutCtx(limit), "x"))
		},
		"the context of Unlock": func(t *fixture, _ *redlock.Locker, held *redlock.Lock) error {
			return held.Unlock(t.timeoutCtx(limit))
		},
	} {
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			locker := t.lockerWithDefaults(t.Clients()[:1])
			held := t.mustTryAcquire(locker, "held")
			t.Node(0).Pause()
			t.assertDuration(name, limit, func() { t.assertTrue(call(t, locker, held) != nil, "%s: no error", name) })
		})
	}
}

// During a Downgrade, Unlock waits for the releases of two values. The context must limit both waits.
func TestContextLimitsAnUnlockDuringADowngrade(t *testing.T) {
	t.Parallel()
	const limit = 400 * time.Millisecond
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		held := t.mustTryAcquire(t.lockerWithDefaults(t.Clients()[:1]), "x")
		t.Node(0).Pause()
		var downgrade sync.WaitGroup
		downgrade.Go(func() { _ = held.Downgrade(t.ctx()) })
		time.Sleep(time.Millisecond)
		t.assertDuration("Unlock", limit, func() {
			t.requireErrorMatches(held.Unlock(t.timeoutCtx(limit)), redlock.ErrNoQuorum, context.DeadlineExceeded)
		})
		downgrade.Wait()
	})
}

// The release waits behind another request, so it is sent only when the stall has ended.
func TestMinHoldIsNotProlongedByAStall(t *testing.T) {
	t.Parallel()
	const minHold, stallLength = 8 * time.Second, 2 * time.Second
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerWithDefaults(t.Clients()[:1])
		held := t.mustLock(locker.TryLock(t.ctx(), "x", redlock.MinHold(minHold)))
		pauseFor(t.Nodes()[:1], stallLength)
		t.assertTrue(locker.Ready(t.timeoutCtx(time.Millisecond)) != nil, "a paused node is ready")
		t.mustUnlock(held)
		left := t.mustPTTL(t.Node(0), "x")
		t.assertTrue((left-(minHold-stallLength)).Abs() <= 2*time.Millisecond, "the lock stays held for %v", left)
	})
}

// The first TryLock on a paused node fails after 3 s and marks the node as down, so the second fails without waiting. A
// killed node causes no wait either.
func TestNodeThatIsDownFailsCallsImmediately(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerWithDefaults(t.Clients()[:1])
		t.Node(0).Pause()
		t.requireNoQuorumAfter(defaultStallTimeout, locker)
		t.requireNoQuorumAfter(0, locker)
		t.Node(0).Resume()
		t.mustUnlock(t.mustAcquire(locker, "x")) // The late grant is released (R5).
		t.Node(0).Kill()
		t.requireNoQuorumAfter(0, locker)
	})
}

// The three responsive nodes are split, so only the two hung nodes could decide a round. Since a majority responds, a
// round waits only for the node timeout, and not at all once the hung nodes are marked as down.
func TestHungMinorityGetsOnlyTheNodeTimeout(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerWithDefaults(t.Clients())
		t.runCommand(t.Node(0), "set", "x", "other", "px", time.Minute.Milliseconds())
		forEach(t.Nodes()[3:], (*server).Pause)
		for _, want := range []time.Duration{defaultNodeTimeout, defaultNodeTimeout, defaultNodeTimeout, 0, 0} {
			t.assertDuration("a round", want, func() {
				t.assertTrue(errOf(locker.Lock(t.ctx(), "x", redlock.Wait(0))) != nil, "the lock was granted")
			})
		}
	})
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerWithDefaults(t.Clients())
		t.runCommand(t.Node(0), "set", "x", "other", "px", time.Minute.Milliseconds())
		forEach(t.Nodes()[3:], (*server).Pause)
		pauseFor(t.Nodes()[2:3], time.Second)
		t.assertDuration("a round that a majority answers late", time.Second, func() {
			_, _ = locker.TryLock(t.ctx(), "x")
		})
	})
}

// With a single node, callers do their own round trip. They must still survive a stall and respect their context.
// TestDirectUnlockReturnsAtItsDeadline checks the exact time.
func TestDirectSendsDuringAStall(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		locker := t.mustBootstrap(t.mustOpen(redlock.Open(t.URLs())))
		pauseFor(t.Nodes(), 600*time.Millisecond)
		held := t.mustLock(locker.TryLock(context.Background(), "x"))

		time.Sleep(10 * time.Millisecond)
		t.Node(0).Pause()
		defer t.Node(0).Resume()
		t.assertDoesNotHang(func() {
			t.requireErrorMatches(held.Unlock(t.timeoutCtx(400*time.Millisecond)),
				redlock.ErrNoQuorum, context.DeadlineExceeded)
		})
	})
}

func TestLateExtendOutlastsAStallDespiteALongBackoff(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerWithDefaults(t.Clients()[:1], redlock.WithRetry(func(int) time.Duration { return time.Second }))
		lock := t.mustLock(locker.TryLock(t.ctx(), "a", redlock.Lease(10*time.Second)))
		time.Sleep(time.Until(lock.Until()) - 1800*time.Millisecond)
		pauseFor(t.Nodes()[:1], time.Second)
		require.NoError(t, lock.Extend(t.ctx()))
	})
}

func TestLateExtendFailsNoOtherCallInAStall(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.lockerWithDefaults(t.Clients()[:1])
		lock := t.mustLock(locker.TryLock(t.ctx(), "a", redlock.Lease(10*time.Second)))
		time.Sleep(time.Until(lock.Until()) - 900*time.Millisecond)
		pauseFor(t.Nodes()[:1], 700*time.Millisecond)
		extended := make(chan error)
		time.AfterFunc(10*time.Millisecond, func() { extended <- lock.Extend(t.ctx()) })
		require.NoError(t, errOf(locker.TryLock(t.ctx(), "b")))
		require.NoError(t, <-extended)
	})
}
