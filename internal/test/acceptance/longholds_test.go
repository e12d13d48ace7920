package acceptance_test

// These tests restart nodes that store the placeholder of a MinHold above the MaxTTL (R11).

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// leaveWeekLongHold leaves the placeholder of lock:a on all nodes of the locker.
func (t *fixture) leaveWeekLongHold(locker *redlock.Locker, nodeCount int) {
	lock := t.mustTryAcquire(locker, "lock:a", redlock.MinHold(week))
	require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
		return len(t.nodesWithKey("lock:a")) == nodeCount
	})
	t.mustUnlock(lock)
	require.Eventually(t, hangTimeout, "all nodes list the placeholder", func() bool {
		return len(t.nodesWithKey(keyspace.Placeholders)) == nodeCount
	})
}

func TestMinHoldSurvivesRollingRestartWithShortLivedClients(t *testing.T) {
	runOnThreeNodes(t, "each client exits after one lock", lowMaxTTL, func(t *fixture) {
		job := t.threeNodeLocker(time.Second)
		t.leaveWeekLongHold(job, 3)
		require.NoError(t, job.Close())
		for _, n := range t.Nodes()[:3] {
			n.Delay(40 * time.Millisecond)
		}
		for i, n := range t.Nodes()[:3] {
			t.restartEmpty(n)
			for clients := 0; !t.nodeVotes(i); clients++ {
				if clients == 30 {
					t.Fatalf("node %d does not vote", i)
				}
				client := t.threeNodeLocker(time.Second)
				if lock, err := client.TryLock(t.ctx(), "lock:other"); err == nil {
					_ = lock.Unlock(t.ctx())
				}
				_ = client.Close()
				time.Sleep(700 * time.Millisecond)
			}
		}
		t.requireHeld(t.threeNodeLocker(time.Second), "lock:a")
	})
}

// With three nodes, a client cannot tell such a hold from one that two nodes had stored.
func TestSecondForceUnlockRemovesRestoredMinHold(t *testing.T) {
	runOnThreeNodes(t, "the first has missed a node", lowMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(time.Second)
		t.leaveWeekLongHold(locker, 3)
		require.NoError(t, t.lockerWithoutNode2(time.Second).ForceUnlock(t.ctx(), "lock:a"))
		t.rollingRestartEmpty(0)
		t.requireHeld(locker, "lock:a")

		require.NoError(t, locker.ForceUnlock(t.ctx(), "lock:a"))
		t.rollingRestartEmpty(1)
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
	})
}

func TestStalePlaceholderIsNotCopied(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		locker := t.mustBootstrap(t.shortQuarantineLocker(t.Clients(), lowMaxTTL))
		t.leaveWeekLongHold(locker, 5)
		t.runCommandOnAll(t.Nodes()[:4], "DEL", "lock:a")
		t.rollingRestartEmpty(0)
		require.Equal(t, "nodes with the placeholder", len(t.nodesWithKey("lock:a")), 1)

		lock := t.mustTryAcquire(locker, "lock:a")
		for i := range 3 {
			t.rollingRestartEmpty(i)
			time.Sleep(3 * time.Second) // The holder repairs its lock on the node.
		}
		require.NoError(t, context.Cause(lock.Context()))
	}, redlocktest.Proxied())
}

func TestMinHoldOnAMajorityIsCopiedDespiteAnotherValue(t *testing.T) {
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		locker := t.mustBootstrap(t.shortQuarantineLocker(t.Clients(), lowMaxTTL))
		t.leaveWeekLongHold(locker, 5)
		require.NoError(t, t.Node(4).Client().Set(t.ctx(), "lock:a", "leftover", time.Hour).Err())
		t.rollingRestartEmpty(0)
		require.Equal(t, "value on the restarted node", t.mustGet(t.Node(0), "lock:a"), t.mustGet(t.Node(1), "lock:a"))
	}, redlocktest.Proxied())
}
