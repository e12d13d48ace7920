package multilock_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Another client holds lock:y for two seconds, and Lock must succeed within a second of its release. In the meantime,
// the multi-lock may hold lock:x only briefly. Each member emits its own events, and every acquisition event has a
// matching release event.
func TestLockWaitsForContendedMember(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		assertWaitsForY := func(set *multilock.Set, contended site) {
			t.Helper()
			t.runOnAllNodes(contended, "SET", "lock:y", "stranger")
			releaseAt, samplesHeld := time.Now().Add(2*time.Second), 0
			go func() {
				for time.Now().Before(releaseAt) {
					time.Sleep(20 * time.Millisecond)
					samplesHeld += len(a.Keys("lock:x")) + len(b.Keys("lock:x"))
				}
				t.assertTrue(samplesHeld <= 5, "lock:x was held in %d of 100 samples", samplesHeld)
				t.runOnAllNodes(contended, "DEL", "lock:y")
			}()
			t.mustUnlock(t.mustLock(set))
			t.assertTrue(time.Since(releaseAt) >= 0 && time.Since(releaseAt) <= time.Second,
				"acquired %v after the release", time.Since(releaseAt))
			t.assertKeysReleased()
		}
		assertWaitsForY(setOfXAndY(a), a)
		for _, kind := range []redlock.EventKind{
			redlock.AcquireStarted, redlock.WaitStarted, redlock.WaitEnded, redlock.AcquireEnded, redlock.ReleaseEnded,
		} {
			t.assertTrue(t.countEvents(kind, "lock:x") == 1 && t.countEvents(kind, "lock:y") == 1,
				"%v: want one event per member", kind)
		}
		assertWaitsForY(multilock.Join(multilock.On(a.locker, "lock:y"), multilock.On(b.locker, "lock:x")), a)
		assertWaitsForY(setOfXAndY(a, b), a)
		assertWaitsForY(setOfXAndY(a, b), b)
		t.assertTrue(t.countEvents(redlock.AcquireEnded, "") == t.countEvents(redlock.ReleaseEnded, ""),
			"the numbers of acquire and release events differ")
	})
}

// Wait and ctx limit the whole call, whichever site has the contended member. The errors are those of Locker.Lock.
// Expected times are cumulative within each iteration.
func TestTotalWaitIsBounded(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		set := setOfXAndY(a, b)
		for _, contended := range []site{a, b} {
			t.runOnAllNodes(contended, "SET", "lock:y", "stranger")
			start := time.Now()
			requireFailsAt := func(at time.Duration, err error, kinds ...error) {
				t.Helper()
				t.requireErrorIsOnly(err, kinds...)
				t.assertTrue(time.Since(start) == at, "returned at %v, want %v", time.Since(start), at)
			}
			requireFailsAt(0, errOf(set.TryLock(t.Context(), redlock.Wait(time.Hour))), redlock.ErrHeld)
			requireFailsAt(time.Second, errOf(set.Lock(t.Context(), redlock.Wait(time.Second))), redlock.ErrHeld)
			timed, cancel := context.WithTimeout(t.Context(), time.Second)
			requireFailsAt(2*time.Second, errOf(set.Lock(timed)), redlock.ErrHeld, context.DeadlineExceeded)
			cancel()
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			requireFailsAt(3*time.Second, errOf(set.Lock(ctx, redlock.Wait(time.Hour))), redlock.ErrHeld, context.Canceled)
			requireFailsAt(3*time.Second, errOf(set.Lock(ctx)), context.Canceled)
			t.runOnAllNodes(contended, "DEL", "lock:y")
			t.assertKeysReleased()
		}
		// The cause of a ctx does not change which error is returned, even if it is ErrClosed.
		caused, cancelWithCause := context.WithCancelCause(t.Context())
		cancelWithCause(redlock.ErrClosed)
		t.requireErrorIsOnly(errOf(set.TryLock(caused)), context.Canceled, redlock.ErrClosed)
		t.requireErrorIsOnly(errOf(setOfXAndY(a).Lock(caused)), context.Canceled, redlock.ErrClosed)
	})
}

// The sites are locked in the order a, b, c, regardless of how the members are listed. When b has no quorum, everything
// granted so far is released, including on b's remaining node, and c receives no request.
func TestMemberFailsInTheMiddle(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		c := t.addSite()
		c.onLockRequest(func(op protocol.Op, _ int) { t.Errorf("site c received a request: %v", op) })
		b.Node(0).Kill()
		b.Node(1).Kill()
		for i, set := range []*multilock.Set{setOfXAndY(a, b, c), setOfXAndY(b, c, a), setOfXAndY(c, b, a), setOfXAndY(c, a, b)} {
			_, err := set.TryLock(t.Context(), redlock.MinHold(ttl)) // MinHold must not apply to a failed attempt.
			t.requireErrorIsOnly(err, redlock.ErrNoQuorum)
			var nodeErr *redlock.NodeError
			// "site1" and "2" are the names of the killed nodes.
			t.assertTrue(errors.As(err, &nodeErr) && (nodeErr.Node == "site1" || nodeErr.Node == "2"), "%v", err)
			t.assertTrue(t.countEvents(redlock.AcquireEnded, "lock:x") == i+1, "site a was not locked first")
			t.assertKeysReleased()
		}
		t.requireErrorIsOnly(errOf(setOfXAndY(a, b, c).Lock(t.Context(), redlock.Wait(time.Second))), redlock.ErrNoQuorum)
		t.assertKeysReleased()

		// A key of the wrong type is a permanent error, so Lock fails without waiting for its deadline.
		d := t.addSite()
		t.runOnAllNodes(d, "RPUSH", "lock:y", "a list")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		t.requireErrorIsOnly(errOf(setOfXAndY(a, d).Lock(ctx)), redlock.ErrWrongType)
		t.runOnAllNodes(d, "DEL", "lock:y")
	})
}

// With slow nodes, a context deadline at any point of the acquisition leaves no keys behind. If the first members
// expire before the last ones are acquired, TryLock fails and reports that.
func TestSlowNodes(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		for i, n := range append(a.Nodes(), b.Nodes()...) {
			n.Delay(time.Duration(i%3+1) * 5 * time.Millisecond)
		}
		for ms := range 50 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(ms)*time.Millisecond)
			lock, err := setOfXAndY(a, b).Lock(ctx)
			cancel()
			if err == nil {
				t.mustUnlock(lock)
			} else {
				t.requireErrorIsOnly(err, context.DeadlineExceeded)
			}
			t.assertKeysReleased()
		}

		set := setOfXAndY(a, b, t.addSite(), t.addSite())
		t.mustUnlock(t.mustLock(set))
		t.assertKeysReleased() // All Lockers are now connected.

		// Four round trips of 240 ms each take longer than the lease.
		for _, s := range t.sites {
			s.forEachNode(func(n *redlocktest.Node) { n.Delay(120 * time.Millisecond) })
		}
		start := time.Now()
		_, err := set.TryLock(t.Context(), redlock.Lease(520*time.Millisecond))
		t.requireErrorIsOnly(err, redlock.ErrNoQuorum)
		took := time.Since(start)
		t.assertTrue(took == 4*240*time.Millisecond && strings.Contains(err.Error(), "expired before the rest was acquired"),
			"after %v: %v", took, err)
		t.assertTrue(!strings.Contains(err.Error(), "too late"),
			"a single attempt is reported as repeated: %v", err)
	})
}

// Eight clients concurrently lock random overlapping sets. No lock ever has two holders, and every call succeeds.
func TestOverlappingSets(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		var holders [8]atomic.Int64
		var clients sync.WaitGroup
		for seed := range uint64(8) {
			lockers, random := []*redlock.Locker{t.newLocker(a), t.newLocker(b)}, rand.New(rand.NewPCG(seed, 1))
			clients.Go(func() {
				for range 6 {
					var members []multilock.Member
					picked := random.Perm(len(holders))[:1+random.IntN(4)]
					for _, i := range picked {
						members = append(members, multilock.On(lockers[i%2], lockNames(4)[i/2]))
					}
					lock, err := t.lock(multilock.Join(members...))
					if err != nil {
						t.Error(err)
						return
					}
					for _, i := range picked {
						t.assertTrue(holders[i].Add(1) == 1, "lock %d has two holders", i)
						time.AfterFunc(time.Millisecond, func() { holders[i].Add(-1) })
					}
					time.Sleep(2 * time.Millisecond)
					t.assertNoError(lock.Unlock(t.Context()))
				}
			})
		}
		clients.Wait()
	})
}

// Half of the multi-locks queue on the second Locker and the other half on the first. Both blocking locks are then
// released concurrently. The two halves must not keep displacing each other: all calls finish within 200 ms.
func TestSetsThatWaitAtDifferentLockersAreServedPromptly(t *testing.T) {
	const setsPerLocker = 6
	synctest.Test(t, func(tt *testing.T) {
		t := &fixture{T: tt}
		// With a short retry delay, a few multi-locks are enough to keep both queues occupied.
		shortRetryDelay := redlock.WithRetry(func(int) time.Duration { return time.Millisecond })
		a, b := t.addSite(shortRetryDelay), t.addSite(shortRetryDelay)
		for _, n := range append(a.Nodes(), b.Nodes()...) {
			n.Delay(time.Millisecond)
		}
		joined := multilock.Join(multilock.On(a.locker, "lock:x"), multilock.On(b.locker, "lock:y"))
		work := func(context.Context, *multilock.Lock) error { return nil }
		var sets sync.WaitGroup
		startSets := func() {
			for range setsPerLocker {
				sets.Go(func() {
					err := joined.Do(t.Context(), work, redlock.Wait(time.Second))
					t.assertTrue(err == nil, "Do failed: %v", err)
				})
			}
			time.Sleep(300 * time.Millisecond)
		}
		second := t.mustLock(multilock.New(b.locker, "lock:y"))
		startSets()
		first := t.mustLock(multilock.New(a.locker, "lock:x"))
		startSets()

		released := time.Now()
		sets.Go(func() { t.assertNoError(first.Unlock(t.Context())) })
		t.mustUnlock(second)
		sets.Wait()
		t.assertTrue(time.Since(released) < 200*time.Millisecond,
			"the last call finished after %v", time.Since(released))
		t.assertKeysReleased()
	})
}

func TestClosingEitherLockerFailsWaiterOnSecondLocker(t *testing.T) {
	for closed := range 2 {
		runWithTwoSites(t, func(t *fixture, a, b site) {
			t.runOnAllNodes(b, "SET", "lock:y", "stranger")
			start := time.Now()
			time.AfterFunc(time.Second, func() { _ = t.sites[closed].locker.Close() })
			t.requireErrorIsOnly(errOf(setOfXAndY(a, b).Lock(t.Context(), redlock.Wait(3*time.Second))), redlock.ErrClosed)
			t.assertTrue(time.Since(start) == time.Second, "returned after %v", time.Since(start))
			t.runOnAllNodes(b, "DEL", "lock:y")
		})
	}
}
