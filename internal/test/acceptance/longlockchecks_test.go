package acceptance_test

// The holder of a long lock checks it when a node may have lost data. These tests verify that the holder detects a real
// loss, and otherwise keeps the lock (R19).

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// lockerOnFirstNodes creates a Locker on the first size nodes, with the default TTL and quarantine of 10 s.
func (t *fixture) lockerOnFirstNodes(size int, opts ...redlock.Option) *redlock.Locker {
	return t.lockerFromClients(t.Clients()[:size], 10*time.Second, opts...)
}

// leaseOnBareMajority acquires a one-hour lease on "lock:a" that only the first size/2+1 nodes have.
func (t *fixture) leaseOnBareMajority(locker *redlock.Locker, size int) *redlock.Lock {
	others := t.Nodes()[size/2+1 : size]
	t.runCommandOnAll(others, "SET", "lock:a", "stranger")
	lock := t.mustTryAcquire(locker, "lock:a", redlock.Lease(time.Hour))
	time.Sleep(3 * time.Second) // The node timeout has passed by then, so no request is still under way.
	t.runCommandOnAll(others, "DEL", "lock:a")
	return lock
}

// A long lock has a TTL above the MaxTTL, so it outlasts the quarantine of a restarted node. The holder must detect the
// loss by the time another client acquires the lock.
func TestHolderLearnsThatAllNodesHaveLostItsLongLock(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]redlock.LockOption{"Lease": redlock.Lease(week), "TTL": redlock.TTL(week)} {
		runOnThreeNodes(t, name, lowMaxTTL, func(t *fixture) {
			lock := t.mustTryAcquire(t.threeNodeLocker(time.Second), "lock:a", option)
			t.restartNodesEmpty(0, 1, 2)
			t.mustAcquire(t.threeNodeLocker(time.Second), "lock:a")
			t.requireErrorMatches(lock.Err(), redlock.ErrLost)
		})
	}
}

// Deleting a node's epoch key simulates a restart and starts a quarantine. The holder must notice the shortened expiry,
// and extend the key to cover its lease again.
func TestHolderRestoresTheLastExtensionThatTheOnlyNodeHasLost(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lock := t.mustTryAcquire(t.mustBootstrap(t.shortQuarantineLocker(t.Clients()[:1], lowMaxTTL)), "lock:a",
			redlock.Lease(time.Hour))
		// The node comes back with an earlier expiry, which lies just after its quarantine.
		t.runCommand(t.Node(0), "PEXPIRE", "lock:a", (lowMaxTTL + time.Second).Milliseconds())
		t.runCommand(t.Node(0), "DEL", keyspace.Epoch)
		time.Sleep(lowMaxTTL)
		require.NoError(t, lock.Err())
		left := t.mustPTTL(t.Node(0), "lock:a")
		t.assertTrue(left > time.Until(lock.Until()),
			"the key has %v left, and the lease %v", left, time.Until(lock.Until()))
	})
}

// Half of the nodes are not a quorum, but they prevent other clients from reaching one, and the lock is copied from
// them.
func TestLeaseSurvivesWhenHalfOfTheNodesLoseTheirData(t *testing.T) {
	t.Parallel()
	for _, halves := range [][2][]int{{{0}, {1}}, {{0, 1}, {2, 3}}} {
		size := 2 * len(halves[0])
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			runOnFiveNodes(t, func(t *fixture) {
				var log logBuffer
				debug := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
				locker := t.mustBootstrap(t.shortQuarantineLocker(t.Clients()[:size], lowMaxTTL, redlock.WithLogger(debug)))
				lock := t.mustTryAcquire(locker, "lock:a", redlock.Lease(time.Hour))
				require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
					return len(t.nodesWithKey("lock:a")) == size
				})
				for _, half := range halves {
					t.restartNodesEmpty(half...)
					for _, i := range half {
						require.Eventually(t, hangTimeout, "the restarted node votes again", func() bool {
							return t.nodeVotes(i)
						})
					}
				}
				t.mustUnlock(lock)
				t.assertTrue(log.count("the lock is missing from half of the nodes") > 0,
					"no check is explained in the log")
			})
		})
	}
}

func TestHolderLearnsThatTwoNodesHaveLostItsLongLockInTurn(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lock := t.mustTryAcquire(t.mustBootstrap(t.shortQuarantineLocker(t.Clients()[:2], lowMaxTTL)), "lock:a",
			redlock.Lease(time.Hour))
		// Node 0 votes without the lock, as it would if node 1 lost its data just before the copy.
		t.runCommand(t.Node(0), "DEL", "lock:a")
		t.restartNodesEmpty(1)
		t.mustAcquire(t.shortQuarantineLocker(t.Clients()[:2], lowMaxTTL), "lock:a")
		t.requireErrorMatches(lock.Err(), redlock.ErrLost)
	})
}

// The holder's check sends a repair to the nodes that never had the lock. In quarantine they must refuse rather than
// abstain, so that the holder detects the loss before another client acquires the lock.
func TestHolderLearnsOfALossFromNodesThatNeverHadItsLongLock(t *testing.T) {
	t.Parallel()
	for size, emptied := range map[int][]int{3: {1, 2}, 4: {1, 2, 3}, 5: {2, 3, 4}} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			runOnFiveNodes(t, func(t *fixture) {
				lock := t.leaseOnBareMajority(t.mustBootstrap(t.lockerOnFirstNodes(size)), size)
				forEach(t.Nodes()[:emptied[0]], (*server).Kill)
				t.restartNodesEmpty(emptied...)
				t.mustLock(t.lockerOnFirstNodes(size).Lock(t.timeoutCtx(time.Minute), "lock:a"))
				t.requireErrorMatches(lock.Err(), redlock.ErrLost)
			})
		})
	}
}

// A renewal may reach the restarted node before the holder's first check does.
func TestRenewalKeepsALongLockThatOneOfTwoNodesHasLost(t *testing.T) {
	t.Parallel()
	t.Run("the renewal is due", func(t *testing.T) {
		runOnFiveNodes(t, func(t *fixture) {
			lock := t.mustTryAcquire(t.mustBootstrap(t.lockerOnFirstNodes(2)), "lock:a", redlock.TTL(time.Minute))
			time.Sleep(19700 * time.Millisecond)
			t.restartNodesEmpty(0)
			time.Sleep(80 * time.Second)
			t.mustUnlock(lock)
		})
	})
	t.Run("the holder extends it, as redlock exec does", func(t *testing.T) {
		runOnFiveNodes(t, func(t *fixture) {
			lock := t.mustTryAcquire(t.mustBootstrap(t.lockerOnFirstNodes(2)), "lock:a", redlock.TTL(30*time.Second))
			t.restartNodesEmpty(0)
			time.Sleep(5 * time.Second)
			require.NoError(t, lock.ExtendFor(t.timeoutCtx(time.Minute), 10*time.Second))
			t.mustUnlock(lock)
		})
	})
	t.Run("the holder checks for a missed revocation", func(t *testing.T) {
		runOnFiveNodes(t, func(t *fixture) {
			lock := t.mustTryAcquire(t.mustBootstrap(t.lockerOnFirstNodes(2, redlock.WithRevocation())), "lock:a",
				redlock.Lease(time.Hour))
			time.Sleep(5100 * time.Millisecond)
			t.restartNodesEmpty(0)
			time.Sleep(20 * time.Second)
			t.mustUnlock(lock)
		})
	})
}

func TestLeaseSurvivesOneOfTwoNodesThatComesBackWithThePreviousHolder(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lock := t.mustTryAcquire(t.mustBootstrap(t.lockerOnFirstNodes(2)), "lock:a", redlock.Lease(time.Hour))
		t.restartNodesEmpty(0)
		t.runCommand(t.Node(0), "SET", "lock:a", "previous holder", "PX", 8000)
		time.Sleep(20 * time.Second)
		require.NoError(t, lock.Err())
		t.mustUnlock(lock)
	})
}

// Deleting a node's epoch key simulates a restart and starts a quarantine. The holder's check must restore the key's
// expiry, including the 1% allowance for clock drift, without prolonging the lease.
func TestCheckRestoresAShortenedExpiryWithDriftAllowance(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lock := t.mustTryAcquire(t.mustBootstrap(t.lockerOnFirstNodes(1)), "lock:a", redlock.Lease(time.Hour))
		until := lock.Until()
		// The node comes back with an expiry that is ten minutes earlier.
		entry := t.Node(0).Client().ZRangeWithScores(t.ctx(), keyspace.LongLocks, 0, -1).Val()[0]
		t.runCommand(t.Node(0), "ZINCRBY", keyspace.LongLocks, -(10 * time.Minute).Milliseconds(), entry.Member)
		t.runCommand(t.Node(0), "PEXPIRE", "lock:a", (50 * time.Minute).Milliseconds())
		t.runCommand(t.Node(0), "DEL", keyspace.Epoch)
		time.Sleep(2 * time.Second)
		require.Eventually(t, hangTimeout, "the node votes again", func() bool { return t.nodeVotes(0) })

		time.Sleep(7 * time.Second) // Two checks fit into this time.
		allowance := t.mustPTTL(t.Node(0), "lock:a") - time.Until(until)
		t.assertTrue(allowance > 30*time.Second, "the key outlives the lease by %v, want a hundredth of an hour", allowance)
		t.assertTrue(lock.Until().Sub(until) < time.Second,
			"the check has prolonged the lease by %v", lock.Until().Sub(until))
		t.mustUnlock(lock)
	})
}

// After ForceUnlock, two nodes lose their data, and the holder's repair spreads the revoked value again. Unlock must
// report the loss and still delete the keys.
func TestUnlockRemovesARevokedLongLockThatARepairHasSpread(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lock := t.leaseOnBareMajority(t.mustBootstrap(t.lockerOnFirstNodes(3)), 3)
		require.NoError(t, t.lockerOnFirstNodes(3).ForceUnlock(t.ctx(), "lock:a"))
		time.Sleep(time.Second)
		t.restartNodesEmpty(0, 1)
		time.Sleep(time.Minute)
		t.assertTrue(len(t.nodesWithKey("lock:a")) == 3,
			"the value has spread only to the nodes %v", t.nodesWithKey("lock:a"))
		t.requireErrorMatches(lock.Unlock(t.ctx()), redlock.ErrLost)
		require.Eventually(t, hangTimeout, "no node has the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 0
		})
	})
}

// A refusal from a node that has kept its data is reliable, so refusals from half of the nodes end a long lock, as they
// do any other lock.
func TestRenewalLearnsOfARevocationWhileHalfOfTheNodesAreDown(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lock := t.mustTryAcquire(t.mustBootstrap(t.lockerOnFirstNodes(4)), "lock:a", redlock.TTL(30*time.Second))
		require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 4
		})
		contender := t.lockerOnFirstNodes(4)
		t.Node(3).Kill()
		require.NoError(t, contender.ForceUnlock(t.ctx(), "lock:a"))
		t.mustTryAcquire(contender, "lock:a", redlock.Lease(time.Hour))
		t.Node(2).Kill()
		time.Sleep(15 * time.Second)
		t.requireErrorMatches(lock.Err(), redlock.ErrLost)
	})
}

// Only nodes 0 and 1 have the one-hour lease. When the holder checks for a missed ForceUnlock, it also writes the key
// to node 2. That key must outlive the lease by the 1% allowance for clock drift.
func TestRevocationCheckRepairsWithDriftAllowance(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lock := t.leaseOnBareMajority(t.mustBootstrap(t.lockerOnFirstNodes(3, redlock.WithRevocation())), 3)
		time.Sleep(3 * time.Second)
		// The holder checks for a missed revocation once it has resubscribed.
		forEach(t.Nodes()[:3], (*server).Pause)
		time.Sleep(40 * time.Second)
		forEach(t.Nodes()[:3], (*server).Resume)
		time.Sleep(30 * time.Second)

		allowance := t.mustPTTL(t.Node(2), "lock:a") - time.Until(lock.Until())
		t.assertTrue(allowance > 30*time.Second, "the key outlives the lease by %v, want a hundredth of an hour", allowance)
	})
}
