package multilock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Either all members are acquired or none. Each has its own value, and all share one fencing token. Even if the nodes'
// token counters differ, a majority stores that token for every member before Lock returns (rule R10).
func TestAllOrNothing(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, _ site) {
		otherLocker, names := t.newLocker(a), []string{"lock:b", "lock:a", "lock:c"}
		// Give each node a different token counter for lock:a, far ahead of the clock.
		highCounter := uint64(time.Now().Add(20 * time.Second).UnixMicro())
		for i, n := range a.Nodes() {
			counter := keyspace.CounterMember("lock:a")
			require.NoError(t, n.Client().Do(t.Context(), "ZADD", keyspace.Counters, highCounter+uint64(i), counter).Err())
		}
		set := multilock.New(a.locker, names...)
		lock, seen := t.mustLock(set, redlock.Meta("m")), map[string]bool{}
		for i, member := range lock.Locks() {
			t.assertTrue(member.Name() == names[i] && member.Token() == lock.Token() && lock.Token() > highCounter,
				"%s has token %d", member.Name(), member.Token())
			nodesWithoutToken := slices.DeleteFunc(a.Nodes(), func(n *redlocktest.Node) bool {
				return uint64(n.Client().ZScore(t.Context(), keyspace.Counters, keyspace.CounterMember(names[i])).Val()) >= lock.Token()
			})
			t.assertTrue(len(nodesWithoutToken) <= 1, "no majority has the token of %s", names[i])
			state, err := otherLocker.Inspect(t.Context(), names[i])
			t.assertTrue(state.Value == member.Value() && state.Meta == "m" && !seen[state.Value],
				"%+v, %v", state, err)
			seen[state.Value] = true
		}
		_, err := multilock.New(otherLocker, "lock:x", "lock:c", "lock:y").TryLock(t.Context())
		t.requireErrorIsOnly(err, redlock.ErrHeld)
		t.assertTrue(strings.Contains(err.Error(), `"lock:c"`) && !strings.Contains(err.Error(), "lock:x"),
			"the error must name only the contended lock: %v", err)
		t.requireErrorIsOnly(errOf(set.TryLock(t.Context())), redlock.ErrHeld)

		t.mustUnlock(lock)
		t.requireErrorIsOnly(context.Cause(lock.Context()), redlock.ErrReleased)
		t.requireErrorIsOnly(lock.Err(), redlock.ErrReleased)
		t.requireErrorIsOnly(lock.Unlock(t.Context()), redlock.ErrReleased)
		next := t.mustLock(multilock.New(otherLocker, "lock:c"))
		t.assertTrue(next.Token() > lock.Token(), "token %d after %d", next.Token(), lock.Token())
		t.mustUnlock(next)
		t.requireErrorIsOnly((*multilock.Lock)(nil).Unlock(t.Context()), redlock.ErrNotHeld)
		t.requireErrorIsOnly(new(multilock.Lock).Extend(t.Context()), redlock.ErrNotHeld) // A mock may return a zero Lock.
	})
}

// Acquiring 100 locks takes one round trip: each of the three nodes receives a single AcquireAll request.
func TestOneRoundTrip(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, _ site) {
		set := multilock.New(a.locker, lockNames(100)...)
		lock := t.mustLock(set)
		time.Sleep(1500 * time.Millisecond) // Let the nodes load all scripts, including the periodic health check.
		t.mustUnlock(lock)
		t.assertKeysReleased()
		var requests atomic.Int64
		a.onLockRequest(func(op protocol.Op, values int) {
			t.assertTrue(op == protocol.OpRelease || op == protocol.OpAcquireAll && values == 100 && requests.Add(1) <= 3,
				"unexpected %v request with %d values", op, values)
		})
		lock = t.mustLock(set)
		time.Sleep(time.Second)
		t.assertTrue(len(a.Keys("lock:*")) == 100 && requests.Load() == 3,
			"got %d keys from %d requests, want 100 from 3", len(a.Keys("lock:*")), requests.Load())
		t.mustUnlock(lock)
	})
}

// For every subset of the three nodes, those nodes either store another client's value for one member (ErrHeld), or are
// paused and execute their requests late (ErrNoQuorum). The multi-lock is acquired and renewed if a majority is
// unaffected; otherwise TryLock fails. In both cases, none of its keys remain afterwards.
func TestEverySubsetOfUnavailableNodes(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, _ site) {
		set := multilock.New(a.locker, lockNames(3)...)
		for _, wantErr := range []error{redlock.ErrHeld, redlock.ErrNoQuorum} {
			for _, affected := range [][]int{{0}, {1}, {2}, {0, 1}, {0, 2}, {1, 2}, {0, 1, 2}} {
				for _, i := range affected {
					if wantErr == redlock.ErrNoQuorum {
						a.Node(i).Pause()
					} else { // A different member is held on each node.
						require.NoError(t, a.Node(i).Client().Set(t.Context(), lockNames(3)[i], "stranger", 0).Err())
					}
				}
				if len(affected) == 1 {
					lock, err := set.TryLock(t.Context())
					require.NoError(t, err)
					time.Sleep(ttl)
					t.mustUnlock(lock)
				}
				// Repeat the call, so that it also runs after the paused nodes have been marked as down.
				for attempt := 0; len(affected) > 1 && attempt < 5; attempt++ {
					t.requireErrorIsOnly(errOf(set.TryLock(t.Context())), wantErr)
					time.Sleep(300 * time.Millisecond) // Wait for the rollback of this attempt.
				}
				a.forEachNode((*redlocktest.Node).Resume)
				time.Sleep(3 * time.Second) // Wait until the resumed nodes are in use again.
				for _, i := range affected {
					value := a.Node(i).Client().GetDel(t.Context(), lockNames(3)[i]).Val()
					t.assertTrue((value == "stranger") == (wantErr == redlock.ErrHeld),
						"%v: node %d has %q", affected, i, value)
				}
				t.assertKeysReleased()
			}
		}
	})
}

// One ErrConfig lists every invalid name and option exactly once, and no lock key is left on the nodes.
func TestInvalidNamesAndOptions(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		requireConfigErrors := func(set *multilock.Set, opts []redlock.LockOption, wantTexts ...string) {
			t.Helper()
			for _, acquire := range []func(context.Context, ...redlock.LockOption) (*multilock.Lock, error){set.Lock, set.TryLock} {
				lock, err := acquire(t.Context(), opts...)
				t.requireErrorIsOnly(err, redlock.ErrConfig)
				t.assertTrue(lock == nil && strings.Count(err.Error(), ";") < len(wantTexts),
					"got a lock or too many errors: %q", err)
				for _, wantText := range wantTexts {
					t.assertTrue(strings.Count(err.Error(), wantText) == 1, "want %q exactly once in %q", wantText, err)
				}
			}
		}
		locker, on := a.locker, multilock.On
		sameNodes, prefixed := t.newLocker(a), t.newLocker(a, redlock.WithKeyPrefix("b/"))
		requireConfigErrors(multilock.New(locker), nil, "at least one lock name")
		requireConfigErrors(multilock.Join(), nil, "at least one lock name")
		requireConfigErrors(multilock.New(locker, "a", "", "b", "a", "a", "b", "", "redlock:epoch"),
			[]redlock.LockOption{redlock.Lease(-1), redlock.Wait(-1)},
			"lock name is empty", `duplicate lock name "a"`, `duplicate lock name "b"`, `"redlock:epoch"`, "Lease -1ns", "Wait -1ns")
		requireConfigErrors(multilock.New(locker, append(lockNames(100), "")...), nil,
			"too many lock names (101)", "100 per Locker", "lock name is empty")
		requireConfigErrors(multilock.New(locker, "a"), []redlock.LockOption{redlock.Reentrant()}, "Reentrant")
		requireConfigErrors(multilock.New(nil, "a", ""), nil, `the Locker for lock "a" is nil`, `the Locker for lock "" is nil`)
		requireConfigErrors(multilock.Join(on(locker, "a"), on(b.locker, ""), on(locker, "a"), on(nil, "b")),
			[]redlock.LockOption{redlock.MaxHold(-1)},
			`duplicate lock name "a"`, "lock name is empty", `the Locker for lock "b" is nil`, "MaxHold -1ns")
		requireConfigErrors(multilock.Join(on(locker, "a"), on(b.locker, "a"), on(sameNodes, "b"), on(sameNodes, "a"),
			on(prefixed, "c"), on(locker, "b/c")), nil,
			`"a" and "a" refer to the same lock`, `"b/c" and "c" refer to the same lock`)
		for _, n := range []int{0, -1, 6} {
			requireConfigErrors(multilock.Permits(locker.Semaphore("pool", 5), n), nil, "of 5 permits")
		}
		t.assertTrue(len(a.Keys("*")) == 3, "want only the epoch, the identity and the counters: %v", a.Keys("*"))
		t.mustUnlock(t.mustLock(multilock.Join(on(locker, "a"), on(b.locker, "a"), on(sameNodes, "b"))))
	})
}

// Each database of a server has its own locks.
func TestDatabases(tt *testing.T) {
	t := &fixture{T: tt}
	url := redlocktest.New(t, 1).Node(0).URL()
	var sites []site
	for db := range 3 {
		locker, err := redlock.Open([]string{fmt.Sprint(url, "/", db)},
			redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(20*time.Second), redlock.WithoutRestartGuard())
		require.NoError(t, err)
		defer locker.Close()
		sites = append(sites, site{locker: locker})
	}
	lock := t.mustLock(setOfXAndY(sites...))
	t.requireErrorIsOnly(errOf(setOfXAndY(sites[2]).TryLock(t.Context())), redlock.ErrHeld)
	t.mustUnlock(lock)
}

// Multiple permits are acquired together or not at all, and are released together.
func TestPermits(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, _ site) {
		s := a.locker.Semaphore("pool", 5)
		permitKey := func(i int) string { return fmt.Sprint("pool:{pool}:permit:", i) }
		two, all, start := t.mustLock(multilock.Permits(s, 2)), multilock.Permits(s, 5), time.Now()
		t.requireErrorIsOnly(errOf(multilock.Permits(s, 4).TryLock(t.Context())), redlock.ErrHeld)
		three := t.mustLock(multilock.Permits(s, 3))
		t.requireErrorIsOnly(errOf(s.TryAcquire(t.Context())), redlock.ErrHeld)
		time.AfterFunc(time.Second, func() { t.assertNoError(two.Unlock(t.Context())) })
		time.AfterFunc(2*time.Second, func() { t.assertNoError(three.Unlock(t.Context())) })
		t.mustUnlock(t.mustLock(all))
		t.assertTrue(time.Since(start) >= 2*time.Second, "acquired all 5 permits while 3 were held")

		// Each permit is free on a majority, but all five are free on only one node, so they are acquired one at a
		// time.
		time.Sleep(time.Second)
		for i, n := range a.Nodes()[:2] {
			require.NoError(t, n.Client().Set(t.Context(), permitKey(i), "left", time.Hour).Err())
		}
		lock, err := all.TryLock(t.Context())
		require.NoError(t, err)
		t.mustUnlock(lock)

		// Interfere after the first permit has been acquired, which takes three requests. TryLock must fail and release
		// the permits that it already has.
		requireFailsAfter := func(interfere func(), want error) {
			time.Sleep(2 * time.Second)
			var requests atomic.Int64
			a.onLockRequest(func(op protocol.Op, _ int) {
				if op != protocol.OpAcquire {
					return
				}
				request := requests.Add(1)
				if request == 4 {
					go interfere()
				}
				if request >= 4 { // Delay all later requests, or two nodes could grant the remaining permits first.
					time.Sleep(time.Millisecond)
				}
			})
			t.requireErrorIsOnly(errOf(all.TryLock(t.Context())), want)
		}
		requireFailsAfter(func() {
			// Another client occupies every free slot: five permits on each of three nodes.
			for i := range 15 {
				a.Node(i/5).Client().SetNX(t.Context(), permitKey(i%5), "other", time.Second)
			}
		}, redlock.ErrHeld)
		requireFailsAfter(func() { _ = a.locker.Close() }, redlock.ErrClosed)
		time.Sleep(2 * time.Second)
		t.assertTrue(t.countEvents(redlock.AcquireEnded, "") == t.countEvents(redlock.ReleaseEnded, ""),
			"the numbers of acquire and release events differ")
	})
}

// While a Fair multi-lock waits for x, it reserves y, so a later caller cannot acquire y. Fair also works for permits,
// but is rejected for a set that spans Lockers, which cannot queue for all of its members.
func TestFairSet(t *testing.T) {
	runWithTwoSites(t, func(t *fixture, a, b site) {
		otherLocker := t.newLocker(a)
		held := t.mustLock(multilock.New(otherLocker, "x"))
		var fair *multilock.Lock
		acquired := make(chan error, 1)
		go func() {
			var err error
			fair, err = t.lock(multilock.New(a.locker, "x", "y"), redlock.Fair())
			acquired <- err
		}()
		time.Sleep(100 * time.Millisecond)
		t.requireErrorIsOnly(errOf(otherLocker.Lock(t.Context(), "y", redlock.Wait(time.Second/2))), redlock.ErrHeld)
		t.mustUnlock(held)
		require.NoError(t, <-acquired)
		t.mustUnlock(fair)

		t.mustUnlock(t.mustLock(multilock.Permits(a.locker.Semaphore("pool", 3), 2), redlock.Fair()))
		joined := multilock.Join(multilock.On(a.locker, "x"), multilock.On(b.locker, "y"))
		t.requireErrorIsOnly(errOf(joined.Lock(t.Context(), redlock.Fair())), redlock.ErrConfig)
	})
}
