package acceptance_test

// These tests cover long locks during evictions, missed releases and outages (R19).

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// All nodes evict the key of a detached one-hour lease. They still list it as a long lock, so the key is restored and
// the lease can be resumed.
func TestEvictedLeaseComesBack(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			runOnServers(t, size, func(t *fixture) {
				const quarantine = 600 * time.Millisecond
				t.runCommandOnAll(t.Nodes(), "CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "volatile-lru")
				locker := t.mustBootstrap(t.lockerFromURLs(t.URLs(), quarantine, redlock.WithMinQuarantine(quarantine)))
				value, err := t.mustAcquire(locker, "lock:a", redlock.Lease(time.Hour)).Detach()
				require.NoError(t, err)
				require.Eventually(t, hangTimeout, "all nodes have the lease", func() bool {
					return len(t.nodesWithKey("lock:a")) == size
				})

				t.runCommandOnAll(t.Nodes(), "CONFIG", "SET", "maxmemory", "1")
				require.Eventually(t, hangTimeout, "the lease is evicted", func() bool {
					return len(t.nodesWithKey("lock:a")) == 0
				})
				t.runCommandOnAll(t.Nodes(), "CONFIG", "SET", "maxmemory", "1gb")
				t.mustUnlock(t.mustAcquire(locker, "lock:b"))
				require.Eventually(t, hangTimeout, "all nodes have the lease again", func() bool {
					return len(t.nodesWithKey("lock:a")) == size
				})
				require.Eventually(t, hangTimeout, "the lease is resumed", func() bool {
					return errOf(locker.Resume(t.ctx(), "lock:a", value)) == nil
				})
			})
		})
	}
}

// raiseFloor is a script that increments the token floor in the epoch, as if the node had been through a quarantine.
const raiseFloor = `local rest, floor = string.match(redis.call('GET', 'redlock:epoch'), '^(.*|)(%d+)$')
	return redis.call('SET', 'redlock:epoch', rest .. string.format('%.0f', floor + 1))`

// In a fast rolling restart, the new epoch of one node triggers a check, which finds that the next node has lost its
// data. The raiseFloor script changes a node's epoch (its membership record) as if the node had been through a
// quarantine.
func TestLeaseOnABareMajoritySurvivesARollingRestart(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "the third node has another value", lowMaxTTL, func(t *fixture) {
		t.runCommand(t.Node(2), "SET", "lock:a", "stranger")
		lock := t.mustTryAcquire(t.threeNodeLocker(time.Second), "lock:a", redlock.Lease(time.Hour))
		t.restartNodesEmpty(1)
		t.runCommand(t.Node(0), "EVAL", raiseFloor, 0)
		t.waitForThreeNodesToVote()
		t.mustUnlock(lock)
	})
}

// raiseFloor changes each node's epoch, as a quarantine would. The new epoch makes the holder check its lease.
func TestHolderLearnsOfALossWhoseQuarantineItHasMissed(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "Lease", lowMaxTTL, func(t *fixture) {
		lock := t.mustTryAcquire(t.threeNodeLocker(time.Second), "lock:a", redlock.Lease(time.Hour))
		require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 3
		})
		// Each node changes in one step, so that the holder never sees a node in quarantine.
		const catchUpWithoutTheLock = `redis.call('DEL', 'lock:a', 'redlock:long') ` + raiseFloor
		for _, n := range t.Nodes()[:3] {
			t.runCommand(n, "EVAL", catchUpWithoutTheLock, 0)
		}
		require.Eventually(t, hangTimeout, "the holder detects the loss", func() bool { return lock.Err() != nil })
	})
}

// Node 0 misses a release and keeps the old value. A later catch-up must remove that value, and keep the next holder's.
func TestMissedReleaseDoesNotEndALaterLock(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "a node is partitioned", lowMaxTTL, func(t *fixture) {
		job := t.threeNodeLocker(time.Second)
		lock := t.mustTryAcquire(job, "lock:a", redlock.Lease(time.Hour))
		require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 3
		})
		t.Node(0).Cut()
		t.mustUnlock(lock)
		_ = job.Close()
		t.Node(0).Mend()

		later := t.mustTryAcquire(t.threeNodeLocker(time.Second), "lock:a", redlock.Lease(time.Hour))
		t.rollingRestartEmpty(1)
		require.NoError(t, later.Extend(t.ctx()))
		t.assertTrue(t.mustGet(t.Node(0), "lock:a") != lock.Value(), "the released value is still there")
		t.mustUnlock(later)
	})
}

// One of two nodes lacks the lock. Unlock succeeds if that node has restarted and has yet to catch up, but reports a
// loss if the key was simply deleted.
func TestUnlockSucceedsWhileHalfOfTheNodesAwaitTheCopy(t *testing.T) {
	t.Parallel()
	for name, isEmptied := range map[string]bool{"restarted without data": true, "the key is deleted": false} {
		t.Run(name, func(t *testing.T) {
			runOnFiveNodes(t, func(t *fixture) {
				lock := t.mustTryAcquire(t.mustBootstrap(t.shortQuarantineLocker(t.Clients()[:2], lowMaxTTL)), "lock:a",
					redlock.Lease(time.Hour))
				if isEmptied {
					t.restartNodesEmpty(0)
					require.Eventually(t, hangTimeout, "the Locker has reconnected", func() bool {
						return t.mustGet(t.Node(0), keyspace.Epoch) != ""
					})
					t.mustUnlock(lock)
					return
				}
				t.runCommand(t.Node(0), "DEL", "lock:a")
				t.requireErrorMatches(lock.Unlock(t.ctx()), redlock.ErrLost)
			})
		})
	}
}

// A restarted node cannot catch up while a node that may have long locks is down. ForceBootstrap ends that wait, but
// not the quarantine before it.
func TestOperatorEndsTheWaitForAnUnresponsiveNode(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "locks on the reachable nodes are kept", lowMaxTTL, func(t *fixture) {
		t.detachLeaseOnNodes0And1("lock:a")
		locker := t.threeNodeLocker(time.Second)
		t.Node(2).Kill()
		t.restartNodesEmpty(1)
		t.requireErrorMatches(locker.ForceBootstrap(t.ctx()), redlock.ErrNoQuorum)
		t.assertTrue(!t.nodeVotes(1), "the quarantine was cut short")
		t.requireErrorMatches(errOf(locker.Lock(t.timeoutCtx(3*lowMaxTTL), "lock:b")), context.DeadlineExceeded, redlock.ErrNoQuorum,
			"up to 1h0m0s", "run redlock init --force")

		require.NoError(t, locker.ForceBootstrap(t.ctx()))
		t.mustUnlock(t.mustTryAcquire(locker, "lock:b"))
		t.assertTrue(t.mustGet(t.Node(1), "lock:a") != "", "the lease was not copied")
	})
}

// With the witness guard, a script cannot detect evictions, so it must not assume that a missing key was deleted on
// purpose.
func TestWitnessGuardLeavesAMissingLeaseListed(t *testing.T) {
	runOnManagedService(t, func(t *serviceFixture) {
		// The short TTL of witnessLocker would leave a loaded machine too little time for the single TryLock call.
		locker := t.mustBootstrap(t.lockerFromURLs(t.urls(), minuteTTL, redlock.WithWitnessGuard(), redlock.WithNodeTimeout(hangTimeout)))
		_, err := t.mustTryAcquire(locker, "lock:a", redlock.Lease(time.Hour)).Detach()
		require.NoError(t, err)
		t.runCommand(t.master, "DEL", "lock:a")
		time.Sleep(2100 * time.Millisecond) // The Locker checks the node twice.
		if t.master.Client().ZCard(t.ctx(), "redlock:long").Val() != 1 {
			t.Fatal("the lease is no longer listed")
		}
	}, redlocktest.Args("--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru"))
}
