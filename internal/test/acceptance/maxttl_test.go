package acceptance_test

// These tests cover the MaxTTL of a fleet. They run the cases of internal/test/fleetmodel against the real scripts.

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// lowMaxTTL is also the minimum quarantine of the Lockers in these tests.
	lowMaxTTL  = 2 * time.Second
	highMaxTTL = 5 * lowMaxTTL
)

// runOnThreeNodes runs f as a subtest, after bootstrapping the first three of five nodes with maxTTL. Node 3 is running
// but not bootstrapped, and node 4 is down.
func runOnThreeNodes(t *testing.T, name string, maxTTL time.Duration, f func(*fixture)) {
	t.Run(name, func(t *testing.T) {
		runOnFiveNodes(t, func(t *fixture) {
			t.Node(4).Kill()
			_ = t.mustBootstrap(t.threeNodeLocker(maxTTL)).Close()
			f(t)
		}, redlocktest.Proxied())
	})
}

// threeNodeLocker creates a Locker on the first three nodes. It has to learn the MaxTTL from them.
func (t *fixture) threeNodeLocker(ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	return t.shortQuarantineLocker(t.Clients()[:3], ttl, opts...)
}

// lockerWithoutNode2 creates a three-node Locker that reaches only nodes 0 and 1. If node 1 loses its data, a majority
// lacks this Locker's locks.
func (t *fixture) lockerWithoutNode2(ttl time.Duration) *redlock.Locker {
	return t.shortQuarantineLocker(append(t.Clients()[:2:2], t.Node(4).Client()), ttl)
}

func (t *fixture) shortQuarantineLocker(
	nodes []redis.UniversalClient, ttl time.Duration, opts ...redlock.Option,
) *redlock.Locker {
	return t.lockerFromClients(nodes, ttl,
		append(opts, redlock.WithMinQuarantine(lowMaxTTL), redlock.WithNodeTimeout(250*time.Millisecond))...)
}

func (t *fixture) setMaxTTL(d time.Duration) {
	t.Helper()
	locker := t.threeNodeLocker(time.Second)
	defer locker.Close()
	changed, err := locker.SetMaxTTL(t.Context(), d)
	require.NoError(t, err)
	t.assertTrue(changed, "the MaxTTL was already %v", d)
}

func (t *fixture) epoch(i int) protocol.EpochRecord {
	e, _ := protocol.ParseEpoch(t.rawEpoch(i))
	return e
}

// detachAndClose leaves a lock on the nodes, closes its Locker, and returns the end of the lock's validity.
func (t *fixture) detachAndClose(locker *redlock.Locker, lock *redlock.Lock) time.Time {
	t.Helper()
	until := lock.Until()
	require.NoError(t, errOf(lock.Detach()))
	_ = locker.Close()
	return until
}

// abandonLeaseOnNodes0And1 leaves a lease on those two nodes, and returns the end of its validity.
func (t *fixture) abandonLeaseOnNodes0And1(name string, ttl time.Duration) time.Time {
	locker := t.lockerWithoutNode2(time.Second)
	return t.detachAndClose(locker, t.mustTryAcquire(locker, name, redlock.Lease(ttl)))
}

// rawEpoch returns the unparsed epoch of node i, for use with restartWithEpoch.
func (t *fixture) rawEpoch(i int) string { return t.mustGet(t.Node(i), keyspace.Epoch) }

// restartNodesEmpty restarts the nodes with the given indexes without their data.
func (t *fixture) restartNodesEmpty(nodes ...int) {
	for _, i := range nodes {
		t.restartEmpty(t.Node(i))
	}
}

// restartWithEpoch restarts nodes with only the given epoch, as if from a snapshot that predates their locks.
func (t *fixture) restartWithEpoch(epoch string, nodes ...int) {
	for _, i := range nodes {
		t.restartEmpty(t.Node(i))
		t.runCommand(t.Node(i), "SET", keyspace.Epoch, epoch)
	}
}

// requireAcquiredOnlyAfter acquires and releases a lock, and checks that it was not granted before until.
func (t *fixture) requireAcquiredOnlyAfter(locker *redlock.Locker, name string, until time.Time) {
	t.Helper()
	lock := t.mustAcquire(locker, name)
	t.assertTrue(!time.Now().Before(until), "two holders, for %v", time.Until(until))
	t.mustUnlock(lock)
}

// requireCaughtUpWithMaxTTL waits until each of the first three nodes has caught up, and checks its MaxTTL.
func (t *fixture) requireCaughtUpWithMaxTTL(maxTTL time.Duration) {
	t.Helper()
	for i := range 3 {
		require.Eventually(t, hangTimeout, "the node has caught up", func() bool { return t.epoch(i).CaughtUp })
		t.assertTrue(t.epoch(i).MaxTTL == maxTTL, "node %d has a MaxTTL of %v, want %v", i, t.epoch(i).MaxTTL, maxTTL)
	}
}

// Nodes lose a held lock, often around a change of the MaxTTL. Whatever TTL the next client uses, it must not acquire
// the lock before the old one has expired, and the nodes must end up with the same MaxTTL.
//
// The nodes start with the MaxTTL passed to runOnThreeNodes: lowMaxTTL is 2 s, and highMaxTTL 10 s. The epoch is the
// record in which a node stores its MaxTTL, so restarting with an old epoch simulates a restored snapshot.
func TestRestartsWithMixedTTLs(t *testing.T) {
	t.Parallel()
	for name, opt := range map[string]redlock.Option{"with tokens": nil, "without tokens": redlock.WithoutFencing()} {
		runOnThreeNodes(t, "one node restores a snapshot from before an increase, "+name, lowMaxTTL, func(t *fixture) {
			snapshot := t.rawEpoch(1)
			t.setMaxTTL(highMaxTTL)
			until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
			t.restartWithEpoch(snapshot, 1)
			t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second, opt), "lock:a", until)
			t.requireCaughtUpWithMaxTTL(highMaxTTL)
		})
	}
	for _, clientMaxTTL := range []time.Duration{time.Second, time.Hour} {
		runOnThreeNodes(t, fmt.Sprint("a client with a MaxTTL of ", clientMaxTTL, " reaches only the node that lost its data"), highMaxTTL, func(t *fixture) {
			until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
			t.restartNodesEmpty(1)
			t.Node(0).Cut()
			t.Node(2).Cut()
			locker := t.threeNodeLocker(time.Second, redlock.WithMaxTTL(clientMaxTTL))
			_, err := locker.Lock(t.Context(), "lock:other", redlock.Wait(lowMaxTTL))
			t.assertTrue(err != nil && t.epoch(1).MaxTTL == 0,
				"Lock: %v; the node has a MaxTTL of %v", err, t.epoch(1).MaxTTL)
			t.Node(0).Mend()
			t.Node(2).Mend()
			t.requireAcquiredOnlyAfter(locker, "lock:a", until)
			t.requireCaughtUpWithMaxTTL(highMaxTTL)
		})
	}
	runOnThreeNodes(t, "one node loses its data while another is unreachable", highMaxTTL, func(t *fixture) {
		until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
		t.restartNodesEmpty(1)
		t.Node(0).Cut()
		time.AfterFunc(highMaxTTL-lowMaxTTL, t.Node(0).Mend)
		t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second), "lock:a", until)
		t.requireCaughtUpWithMaxTTL(highMaxTTL)
	})
	runOnThreeNodes(t, "one node restores a snapshot from before a decrease", time.Hour, func(t *fixture) {
		snapshot := t.rawEpoch(1)
		t.setMaxTTL(lowMaxTTL)
		t.runCommandOnAll(t.Nodes()[:3], "DEL", keyspace.TTLs) // Simulate that an hour has passed.
		until := t.abandonLeaseOnNodes0And1("lock:a", lowMaxTTL)
		t.restartWithEpoch(snapshot, 1)
		t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second), "lock:a", until)
		t.requireCaughtUpWithMaxTTL(lowMaxTTL)
	})
	runOnThreeNodes(t, "all nodes lose their latest grants", highMaxTTL, func(t *fixture) {
		until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
		t.restartWithEpoch(t.rawEpoch(1), 0, 1, 2)
		t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second), "lock:a", until)
		t.requireCaughtUpWithMaxTTL(highMaxTTL)
	})
	for _, ttl := range []time.Duration{time.Second, highMaxTTL} {
		runOnThreeNodes(t, fmt.Sprint("two nodes restore a snapshot from before an increase, and one loses its latest grants: ", ttl), lowMaxTTL, func(t *fixture) {
			snapshot := t.rawEpoch(1)
			t.setMaxTTL(highMaxTTL)
			until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
			t.restartWithEpoch(t.rawEpoch(0), 0)
			t.restartWithEpoch(snapshot, 1, 2)
			t.Node(0).Delay(5 * time.Millisecond) // The client receives the old MaxTTL first.
			t.requireAcquiredOnlyAfter(t.threeNodeLocker(ttl), "lock:a", until)
			t.requireCaughtUpWithMaxTTL(highMaxTTL)
		})
	}
	runOnThreeNodes(t, "all nodes lose their data", lowMaxTTL, func(t *fixture) {
		until := t.abandonLeaseOnNodes0And1("lock:a", lowMaxTTL)
		t.restartNodesEmpty(0, 1, 2)
		t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second), "lock:a", until)
		t.requireCaughtUpWithMaxTTL(lowMaxTTL)
	})
	runOnThreeNodes(t, "all nodes lose their data, and a busy client remembers the MaxTTL", lowMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(time.Second)
		t.setMaxTTL(highMaxTTL)
		for end := time.Now().Add(highMaxTTL + lowMaxTTL); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			t.mustUnlock(t.mustTryAcquire(locker, "lock:other"))
		}
		until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
		t.restartNodesEmpty(0, 1, 2)
		t.requireAcquiredOnlyAfter(locker, "lock:a", until)
		t.requireCaughtUpWithMaxTTL(highMaxTTL)
	})
	runOnThreeNodes(t, "all nodes lose their data after a decrease, and a client remembers the longer locks", highMaxTTL, func(t *fixture) {
		until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
		t.setMaxTTL(lowMaxTTL)
		// This Locker never sees the higher MaxTTL, only that longer locks may still exist.
		locker := t.threeNodeLocker(time.Second)
		t.restartNodesEmpty(0, 1, 2)
		t.requireAcquiredOnlyAfter(locker, "lock:a", until)
		t.requireCaughtUpWithMaxTTL(lowMaxTTL)
	})
	runOnThreeNodes(t, "all nodes lose their data long after a decrease, while a long lock is renewed", highMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(time.Second)
		holder := t.lockerWithoutNode2(highMaxTTL)
		lock := t.mustTryAcquire(holder, "lock:a")
		t.setMaxTTL(lowMaxTTL)
		time.Sleep(highMaxTTL + lowMaxTTL)
		until := t.detachAndClose(holder, lock)
		t.restartNodesEmpty(0, 1, 2)
		t.requireAcquiredOnlyAfter(locker, "lock:a", until)
		t.requireCaughtUpWithMaxTTL(lowMaxTTL)
	})
	runOnThreeNodes(t, "a client forgets expired long locks, including those of a node that is down", highMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(time.Second)
		t.setMaxTTL(lowMaxTTL)
		t.Node(2).Kill()
		time.Sleep(highMaxTTL + lowMaxTTL)
		t.restartNodesEmpty(0, 1)
		t.mustUnlock(t.mustAcquire(locker, "lock:a"))
		quarantine := t.epoch(0).Quarantine
		t.assertTrue(quarantine == lowMaxTTL, "the quarantine lasted %v, want %v", quarantine, lowMaxTTL)
	})
	runOnThreeNodes(t, "one node loses its data after a decrease", highMaxTTL, func(t *fixture) {
		until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
		t.setMaxTTL(lowMaxTTL)
		t.restartNodesEmpty(1)
		t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second), "lock:a", until)
		t.requireCaughtUpWithMaxTTL(lowMaxTTL)
	})
	runOnThreeNodes(t, "one node loses its data long after a decrease, while a long lock is renewed", highMaxTTL, func(t *fixture) {
		locker := t.lockerWithoutNode2(highMaxTTL)
		lock := t.mustTryAcquire(locker, "lock:a")
		t.setMaxTTL(lowMaxTTL)
		time.Sleep(highMaxTTL + lowMaxTTL)
		until := t.detachAndClose(locker, lock)
		t.restartNodesEmpty(1)
		t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second), "lock:a", until)
		t.requireCaughtUpWithMaxTTL(lowMaxTTL)
	})
	runOnThreeNodes(t, "two nodes lose their latest grants during an increase", lowMaxTTL, func(t *fixture) {
		t.setMaxTTL(highMaxTTL)
		until := t.abandonLeaseOnNodes0And1("lock:a", highMaxTTL)
		old := t.rawEpoch(2)
		t.restartWithEpoch(old, 0, 1)
		// Simulate that the increase has not reached node 2.
		t.runCommand(t.Node(2), "SET", keyspace.Epoch, strings.Replace(old, "|10000|", "|2000|", 1))
		locker := t.threeNodeLocker(time.Second)
		require.Eventually(t, hangTimeout, "node 0 adopts the MaxTTL of the voting node", func() bool {
			return t.epoch(0).MaxTTL == lowMaxTTL
		})
		t.restartWithEpoch(t.rawEpoch(2), 1) // Now only node 0 knows that a longer lock may exist.
		t.requireAcquiredOnlyAfter(locker, "lock:a", until)
		t.requireCaughtUpWithMaxTTL(lowMaxTTL)
	})
}

// The nodes start with the MaxTTL passed to runOnThreeNodes: lowMaxTTL is 2 s, and highMaxTTL 10 s. The argument of
// threeNodeLocker is the Locker's TTL.
func TestSetMaxTTL(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "increase", lowMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(time.Second)
		lock := t.mustTryAcquire(locker, "lock:a")
		t.requireErrorMatches(lock.ExtendFor(t.Context(), math.MaxInt64), redlock.ErrConfig)
		t.setMaxTTL(highMaxTTL)
		// The new MaxTTL applies immediately, even for a client that has not seen it yet.
		t.mustTryAcquire(locker, "lock:b", redlock.Lease(highMaxTTL))
		t.mustTryAcquire(t.threeNodeLocker(highMaxTTL), "lock:c")
		require.NoError(t, lock.ExtendFor(t.Context(), highMaxTTL))
		t.assertTrue(time.Until(lock.Until()) >= lowMaxTTL, "the extended lock has only %v left", time.Until(lock.Until()))
		t.assertTrue(len(t.nodesWithKey(keyspace.LongLocks)) == 0, "locks up to the new MaxTTL are listed")
		require.Eventually(t, hangTimeout, "the client sees the new MaxTTL", func() bool {
			return locker.MaxTTL() == highMaxTTL
		})
		limited := t.threeNodeLocker(time.Second, redlock.WithMaxTTL(lowMaxTTL))
		t.requireErrorMatches(errOf(limited.TryLock(t.Context(), "lock:d", redlock.Lease(highMaxTTL))),
			redlock.ErrConfig, "WithMaxTTL")
	})
	runOnThreeNodes(t, "decrease", highMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(highMaxTTL)
		lock := t.mustTryAcquire(locker, "lock:a")
		t.setMaxTTL(lowMaxTTL)
		time.Sleep(highMaxTTL + lowMaxTTL)
		require.NoError(t, lock.Downgrade(t.Context())) // The lock is still held.
		t.mustUnlock(lock)
		t.assertTrue(locker.MaxTTL() == lowMaxTTL, "the client knows of a MaxTTL of %v", locker.MaxTTL())
		// Clients learn with a short delay that the long locks have expired.
		time.Sleep(highMaxTTL + 2*time.Second)
		t.restartNodesEmpty(1)
		t.assertReturnsWithin(highMaxTTL-lowMaxTTL, func() {
			t.requireAcquiredOnlyAfter(t.threeNodeLocker(time.Second), "lock:a", time.Now())
			t.requireCaughtUpWithMaxTTL(lowMaxTTL)
		})
	})
	runOnThreeNodes(t, "after a decrease, a lease can be extended by a shorter TTL", highMaxTTL, func(t *fixture) {
		lock := t.mustTryAcquire(t.threeNodeLocker(time.Second), "lock:a", redlock.Lease(highMaxTTL))
		t.setMaxTTL(lowMaxTTL)
		for range 12 {
			time.Sleep(time.Second)
			require.NoError(t, lock.ExtendFor(t.Context(), lowMaxTTL))
		}
		require.NoError(t, lock.Downgrade(t.Context()))
	})
	runOnThreeNodes(t, "refused", lowMaxTTL, func(t *fixture) {
		for what, c := range map[string]struct {
			locker  *redlock.Locker
			maxTTL  time.Duration
			wantErr error
		}{
			"a node is down":   {t.lockerWithoutNode2(time.Second), highMaxTTL, redlock.ErrNoQuorum},
			"too short":        {t.threeNodeLocker(time.Second), time.Millisecond, redlock.ErrConfig},
			"too long":         {t.threeNodeLocker(time.Second), math.MaxInt64, redlock.ErrConfig},
			"wrong node count": {t.shortQuarantineLocker(t.Clients()[:2], time.Second, redlock.WithoutRestartGuard()), highMaxTTL, redlock.ErrConfig},
			"new nodes":        {t.shortQuarantineLocker(t.Clients()[3:4], time.Second), highMaxTTL, redlock.ErrConfig},
		} {
			changed, err := c.locker.SetMaxTTL(t.Context(), c.maxTTL)
			t.requireErrorMatches(err, c.wantErr)
			t.assertTrue(!changed && t.epoch(0).MaxTTL == lowMaxTTL,
				"%s: changed: %v, to %v", what, changed, t.epoch(0).MaxTTL)
		}
	})
}

// A round that lasts as long as a quarantine must fail. It could otherwise count a vote that a node has since lost, and
// that the other nodes did not know about when that node caught up. Here a 5 s delay in each direction makes a round
// last 10 s.
func TestRoundLongerThanAQuarantine(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.newLocker(2*time.Minute, redlock.WithNodeTimeout(30*time.Second))
		lock := t.mustTryAcquire(locker, "lock:a")
		until := lock.Until()
		forEach(t.Nodes(), func(n *server) { n.Delay(5 * time.Second) })
		t.requireErrorMatches(errOf(locker.TryLock(t.Context(), "lock:b")), redlock.ErrNoQuorum)
		err := lock.Extend(t.timeoutCtx(time.Minute))
		t.assertTrue(err != nil && lock.Until().Equal(until), "Extend: %v, Until moved by %v", err, lock.Until().Sub(until))
	})
}

// A delayed catch-up request carries the old MaxTTL, and arrives just after SetMaxTTL. It must not undo the change.
func TestLateCatchUpKeepsTheNewMaxTTL(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.mustBootstrap(t.threeNodeLocker(lowMaxTTL))
		held := make(chan struct{})
		var once atomic.Bool
		t.Node(1).Tap(func(c redlocktest.Command) redlocktest.Action {
			if op, _, _ := wire.ValuesInCommand(c.Args()); op != protocol.OpCatchUp || c.Args()[0] != "eval" || once.Swap(true) {
				return redlocktest.Action{}
			}
			close(held)
			return redlocktest.Action{Delay: 100 * time.Millisecond}
		})
		t.restartNodesEmpty(1)
		<-held
		t.setMaxTTL(highMaxTTL)
		t.requireAcquiredOnlyAfter(locker, "lock:a", time.Now())
		t.requireCaughtUpWithMaxTTL(highMaxTTL)
	}, redlocktest.Tapped())
}
