package acceptance_test

// These tests cover long locks, whose TTL exceeds the MaxTTL (R19). They run the cases of
// internal/test/fleetmodel/longlocks against the real scripts. Each node keeps a list of its long locks, and a note in
// keyspace.TTLs of the time until which locks above the MaxTTL may exist.

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const week = 7 * 24 * time.Hour

// nodeVotes reports whether node i has caught up since it last restarted.
func (t *fixture) nodeVotes(i int) bool {
	epoch := t.epoch(i)
	info := t.Node(i).Client().Info(t.ctx(), "replication").Val()
	return epoch.CaughtUp && strings.Contains(info, epoch.Identity)
}

// rollingRestartEmpty restarts each node without its data, and waits until it votes again before restarting the next. A
// Locker must be open to drive the catch-up.
func (t *fixture) rollingRestartEmpty(nodes ...int) {
	t.Helper()
	for _, i := range nodes {
		t.restartEmpty(t.Node(i))
		require.Eventually(t, hangTimeout, "the restarted node votes again", func() bool { return t.nodeVotes(i) })
	}
}

// waitForThreeNodesToVote waits until the first three nodes vote.
func (t *fixture) waitForThreeNodesToVote() {
	t.Helper()
	require.Eventually(t, hangTimeout, "all nodes vote", func() bool {
		return t.nodeVotes(0) && t.nodeVotes(1) && t.nodeVotes(2)
	})
}

// detachLeaseOnNodes0And1 acquires a one-hour lease on those two nodes, detaches it, and returns its value.
func (t *fixture) detachLeaseOnNodes0And1(name string) string {
	t.Helper()
	holder := t.lockerWithoutNode2(time.Second)
	defer holder.Close()
	value, err := t.mustTryAcquire(holder, name, redlock.Lease(time.Hour)).Detach()
	require.NoError(t, err)
	return value
}

// requireHeld checks that TryLock fails with ErrHeld.
func (t *fixture) requireHeld(locker *redlock.Locker, name string) {
	t.Helper()
	t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), name)), redlock.ErrHeld)
}

// logBuffer collects a log that several goroutines write.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *logBuffer) count(phrase string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), phrase)
}

func (b *logBuffer) option() redlock.Option {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(b, nil)))
}

// A long lock has a TTL above the MaxTTL, so it outlasts the quarantine of a restarted node. Each node therefore lists
// its long locks, and they are copied to a restarted node before it votes again. The MaxTTL is 2 s here, and the
// argument of threeNodeLocker is the Locker's TTL.
func TestLongLocksSurviveRestarts(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "a detached lease is resumed after all nodes restart without data", lowMaxTTL, func(t *fixture) {
		value := t.detachLeaseOnNodes0And1("lock:a")
		locker := t.threeNodeLocker(time.Second)
		for i := range 3 {
			t.assertReturnsWithin(2*lowMaxTTL, func() { t.rollingRestartEmpty(i) })
			t.requireHeld(locker, "lock:a")
		}
		t.requireErrorMatches(errOf(locker.Resume(t.ctx(), "lock:a", protocol.BarrierMarker)), redlock.ErrConfig)
		t.mustUnlock(t.mustLock(locker.Resume(t.ctx(), "lock:a", value, redlock.Lease(time.Hour))))
		require.Eventually(t, hangTimeout, "the lists are empty", func() bool {
			return len(t.nodesWithKey(keyspace.LongLocks)) == 0
		})
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
	})
	runOnThreeNodes(t, "a MinHold lasts until its end although all nodes restart without data", lowMaxTTL, func(t *fixture) {
		minHold := 10 * lowMaxTTL
		end := time.Now().Add(minHold)
		job := t.threeNodeLocker(time.Second)
		t.mustUnlock(t.mustTryAcquire(job, "lock:brief", redlock.MinHold(minHold)))
		t.mustTryAcquire(job, "lock:a", redlock.MinHold(week)) // Close releases this lock.
		t.mustUnlock(t.mustLock(job.TryRLock(t.ctx(), "lock:shared", redlock.MinHold(week))))
		t.mustUnlock(t.mustLock(job.Semaphore("lock:permits", 1).TryAcquire(t.ctx(), redlock.MinHold(week))))
		require.NoError(t, job.Close())

		locker := t.threeNodeLocker(time.Second)
		t.rollingRestartEmpty(0, 1, 2)
		t.requireHeld(locker, "lock:brief")
		t.requireHeld(locker, "lock:a")
		t.requireHeld(locker, "lock:shared")
		t.requireErrorMatches(errOf(locker.Semaphore("lock:permits", 1).TryAcquire(t.ctx())), redlock.ErrHeld)

		require.NoError(t, locker.ForceUnlock(t.ctx(), "lock:a"))
		t.rollingRestartEmpty(0)
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		time.Sleep(time.Until(end) + time.Second)
		t.mustUnlock(t.mustTryAcquire(locker, "lock:brief"))
	})
	runOnThreeNodes(t, "a MinHold blocks no other lock while one node is down and another restarts", lowMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(time.Second)
		lock := t.mustTryAcquire(locker, "lock:a", redlock.MinHold(week))
		require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 3
		})
		t.mustUnlock(lock)
		require.Eventually(t, hangTimeout, "all nodes list the placeholder", func() bool {
			return len(t.nodesWithKey(keyspace.Placeholders)) == 3
		})
		t.Node(2).Kill()
		t.rollingRestartEmpty(0, 1)
		t.mustUnlock(t.mustAcquire(locker, "lock:b"))
		t.requireHeld(locker, "lock:a")
	})
	runOnThreeNodes(t, "a MinHold that has reached only a minority is not copied", lowMaxTTL, func(t *fixture) {
		job := t.threeNodeLocker(time.Second)
		lock := t.mustTryAcquire(job, "lock:a", redlock.MinHold(week))
		require.Eventually(t, hangTimeout, "all nodes have the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 3
		})
		t.Node(1).Kill()
		t.Node(2).Kill()
		t.requireErrorMatches(lock.Unlock(t.ctx()), redlock.ErrNoQuorum)
		_ = job.Close()

		t.restartEmpty(t.Node(1))
		t.restartEmpty(t.Node(2))
		t.mustUnlock(t.mustLock(t.threeNodeLocker(time.Second).Lock(t.ctx(), "lock:a", redlock.Wait(10*lowMaxTTL))))
	})
	runOnThreeNodes(t, "every kind of lock lasts a week", lowMaxTTL, func(t *fixture) {
		locker := t.threeNodeLocker(week)
		grown := t.mustTryAcquire(locker, "lock:grown", redlock.TTL(time.Second))
		require.NoError(t, grown.ExtendFor(t.ctx(), week))
		downgraded := t.mustTryAcquire(locker, "lock:shared", redlock.Lease(week))
		require.NoError(t, downgraded.Downgrade(t.ctx()))
		set, err := multilock.New(locker, "lock:x", "lock:y").TryLock(t.ctx())
		require.NoError(t, err)
		locks := []*redlock.Lock{
			grown,
			downgraded,
			t.mustTryAcquire(locker, "lock:renewed"),
			t.mustLock(locker.TryRLock(t.ctx(), "lock:shared")),
			t.mustLock(locker.Semaphore("lock:permits", 1).TryAcquire(t.ctx())),
		}
		t.rollingRestartEmpty(0, 1, 2)

		contender := t.threeNodeLocker(time.Second)
		for _, name := range []string{"lock:grown", "lock:shared", "lock:renewed", "lock:x", "lock:y"} {
			t.requireHeld(contender, name)
		}
		t.requireErrorMatches(errOf(contender.Semaphore("lock:permits", 1).TryAcquire(t.ctx())), redlock.ErrHeld)
		for _, lock := range locks {
			t.assertTrue(time.Until(lock.Until()) > 6*24*time.Hour, "%s has %v left", lock.Name(), time.Until(lock.Until()))
			require.NoError(t, lock.Extend(t.ctx()))
		}
		t.mustUnlock(locks...)
		require.NoError(t, set.Unlock(t.ctx()))
		require.Eventually(t, hangTimeout, "the lists are empty", func() bool {
			return len(t.nodesWithKey(keyspace.LongLocks)) == 0
		})
	})
	runOnThreeNodes(t, "a lock that was handed off", lowMaxTTL, func(t *fixture) {
		first := t.mustTryAcquire(t.threeNodeLocker(time.Second), "lock:a")
		time.AfterFunc(500*time.Millisecond, func() { _ = first.Unlock(t.Context()) })
		second := t.mustAcquire(t.threeNodeLocker(time.Second), "lock:a", redlock.Lease(time.Hour))
		t.rollingRestartEmpty(0, 1, 2)
		t.requireHeld(t.threeNodeLocker(time.Second), "lock:a")
		t.mustUnlock(second)
	})
	runOnThreeNodes(t, "more locks than fit on one page of the list", lowMaxTTL, func(t *fixture) {
		const count = 2*protocol.LongLocksPerPage + 1
		locker := t.threeNodeLocker(time.Hour)
		// The locks of a multi-lock have equal scores in the list, including across a page boundary.
		for i := 0; i < count; i += 77 {
			var names []string
			for j := i; j < min(i+77, count); j++ {
				names = append(names, fmt.Sprint("lock:", j))
			}
			set, err := multilock.New(locker, names...).TryLock(t.ctx())
			require.NoError(t, err)
			defer set.Unlock(t.Context())
			time.Sleep(2 * time.Millisecond)
		}
		t.rollingRestartEmpty(0)
		t.assertTrue(len(t.Node(0).Client().Keys(t.ctx(), "lock:*").Val()) == count, "the restarted node lacks some locks")
	})
	runOnThreeNodes(t, "long names that fill a page with few locks", lowMaxTTL, func(t *fixture) {
		const count = 60
		locker := t.threeNodeLocker(time.Hour)
		for i := range count {
			defer t.mustUnlock(t.mustTryAcquire(locker, fmt.Sprint("lock:", i, strings.Repeat("x", protocol.LongLockPageBytes/20))))
			time.Sleep(2 * time.Millisecond)
		}
		t.rollingRestartEmpty(0)
		t.assertTrue(len(t.Node(0).Client().Keys(t.ctx(), "lock:*").Val()) == count, "the restarted node lacks some locks")
	})
	runOnThreeNodes(t, "two nodes lose their data together, and the third has the lock", lowMaxTTL, func(t *fixture) {
		value := t.detachLeaseOnNodes0And1("lock:a")
		t.restartNodesEmpty(1, 2)
		locker := t.threeNodeLocker(time.Second)
		// The error is ErrHeld or ErrNoQuorum, depending on whether the node that has the lock answers last.
		err := errOf(locker.TryLock(t.ctx(), "lock:a"))
		t.assertTrue(err != nil && strings.Contains(err.Error(), "quarantine"),
			"got %v, want a refusal that names the quarantine", err)
		t.waitForThreeNodesToVote()
		t.requireHeld(locker, "lock:a")
		t.mustUnlock(t.mustLock(locker.Resume(t.ctx(), "lock:a", value)))
	})
	runOnThreeNodes(t, "a node restarts while another is unreachable", lowMaxTTL, func(t *fixture) {
		noted := t.threeNodeLocker(time.Second)
		lock := t.mustTryAcquire(noted, "lock:other", redlock.Lease(time.Hour))
		require.Eventually(t, hangTimeout, "node 2 has a note", func() bool {
			return len(t.nodesWithKey("lock:other")) == 3
		})
		t.mustUnlock(lock)
		require.NoError(t, noted.Close())
		t.detachLeaseOnNodes0And1("lock:a")
		var log logBuffer
		locker := t.threeNodeLocker(time.Second, log.option())
		t.Node(0).Cut()
		t.restartNodesEmpty(1)
		t.requireErrorMatches(errOf(locker.Lock(t.timeoutCtx(3*lowMaxTTL), "lock:a")),
			context.DeadlineExceeded, redlock.ErrNoQuorum, "catching up")
		t.assertTrue(log.count("bring that node back online with its data") == 1, "the wait is not explained exactly once")
		t.Node(0).Mend()
		t.waitForThreeNodesToVote()
		t.requireHeld(locker, "lock:a")
	})
}

func TestOneNodeKeepsALongLockWithItsData(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		locker := t.mustBootstrap(t.shortQuarantineLocker(t.Clients()[:1], lowMaxTTL))
		lock := t.mustTryAcquire(locker, "lock:a", redlock.Lease(time.Hour))
		t.restart(t.Node(0))
		t.assertReturnsWithin(3*lowMaxTTL, func() { t.mustUnlock(t.mustAcquire(locker, "lock:b")) })
		t.requireHeld(locker, "lock:a")
		t.mustUnlock(lock)
	}, redlocktest.Persist(redlocktest.Always))
}

// Locks with a TTL above the MaxTTL are copied to restarted nodes, but must not remain anywhere after a release.
// Deleting a node's epoch key simulates a restart and starts a quarantine.
func TestReleasedLongLocksAreNotCopied(t *testing.T) {
	t.Parallel()
	runOnThreeNodes(t, "a node that had refused the lock gets the release", lowMaxTTL, func(t *fixture) {
		t.runCommand(t.Node(2), "SET", "lock:a", "stranger")
		locker := t.threeNodeLocker(time.Second)
		lock := t.mustTryAcquire(locker, "lock:a", redlock.Lease(time.Hour))
		time.Sleep(100 * time.Millisecond) // The refusal has arrived by then.
		t.rollingRestartEmpty(2)
		t.assertTrue(len(t.nodesWithKey("lock:a")) == 3, "the lock was not copied")
		t.mustUnlock(lock)
		require.Eventually(t, hangTimeout, "no node has the lock", func() bool {
			return len(t.nodesWithKey("lock:a")) == 0
		})
	})
	runOnThreeNodes(t, "a node comes back with a lock that the others have released", lowMaxTTL, func(t *fixture) {
		t.detachLeaseOnNodes0And1("lock:a")
		t.runCommand(t.Node(1), "DEL", "lock:a", keyspace.LongLocks, keyspace.TTLs)
		t.runCommand(t.Node(0), "DEL", keyspace.Epoch)
		t.threeNodeLocker(time.Second)
		require.Eventually(t, hangTimeout, "the lock is gone", func() bool { return len(t.nodesWithKey("lock:a")) == 0 })
		t.assertTrue(len(t.nodesWithKey(keyspace.LongLocks)) == 0, "the lock is still listed")
	})
}

// The documented permissions are sufficient to copy long locks. A user without access to their keys leaves the catch-up
// to other clients.
func TestPermissionsToCopyLongLocks(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		// The node timeout is a fraction of the TTL, and must allow for a loaded machine.
		const ttl = 2 * time.Second
		quick := redlock.WithMinQuarantine(ttl)
		urls := t.addUserWithout("locker")
		holder := t.mustBootstrap(t.lockerFromURLs(urls, ttl, quick))
		value, err := t.mustTryAcquire(holder, "lock:a", redlock.Lease(time.Hour)).Detach()
		require.NoError(t, err)
		require.NoError(t, holder.Close())

		var log logBuffer
		t.lockerFromURLs(t.addUserWithout("neighbour", "~lock:*"), ttl, quick, log.option())
		t.runCommand(t.Node(0), "FLUSHALL")
		require.Eventually(t, hangTimeout, "the wait is explained", func() bool {
			return log.count("run a client with permission") > 0
		})
		t.assertTrue(!t.nodeVotes(0), "the node votes without the lock")

		locker := t.lockerFromURLs(urls, ttl, quick)
		t.waitForThreeNodesToVote()
		t.assertTrue(t.mustGet(t.Node(0), "lock:a") == value, "the lock was not copied")
		t.mustUnlock(t.mustLock(locker.Resume(t.ctx(), "lock:a", value)))
	})
}

// A user without access to the key of a MinHold lets the node vote anyway.
func TestMinHoldOfAnotherUserDoesNotBlockTheCatchUp(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		const ttl = 2 * time.Second
		quick := redlock.WithMinQuarantine(ttl)
		job := t.mustBootstrap(t.lockerFromURLs(t.addUserWithout("locker"), ttl, quick))
		t.mustUnlock(t.mustTryAcquire(job, "lock:a", redlock.MinHold(week)))
		require.NoError(t, job.Close())

		t.lockerFromURLs(t.addUserWithout("neighbour", "~lock:*"), ttl, quick)
		t.runCommand(t.Node(0), "FLUSHALL")
		t.waitForThreeNodesToVote()
	})
}

func TestLongLocksOnACluster(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	locker := t.mustBootstrap(t.openWithQuery("&namespace=shop:", briefTTL))
	value, err := t.mustTryAcquire(locker, "{user}:7", redlock.Lease(week)).Detach()
	require.NoError(t, err)
	reader := t.mustLock(locker.TryRLock(t.ctx(), "shared", redlock.Lease(week)))
	permit := t.mustLock(locker.Semaphore("permits", 1).TryAcquire(t.ctx(), redlock.Lease(week)))
	t.mustUnlock(t.mustLock(locker.TryRLock(t.ctx(), "daily", redlock.MinHold(week))))
	for _, slot := range voterSlots[:2] {
		master := t.cluster.MasterOf(slot)
		t.runCommand(master.Node, "FLUSHALL")
		require.Eventually(t, clusterTimeout, "the voter has caught up", func() bool {
			epoch, _ := protocol.ParseEpoch(t.mustGet(master.Node, "shop:"+keyspace.SlotTag(slot)+keyspace.Epoch))
			return epoch.CaughtUp
		})
	}
	t.requireHeld(locker, "{user}:7")
	t.requireHeld(locker, "shared")
	t.requireHeld(locker, "daily")
	t.mustUnlock(t.mustLock(locker.Resume(t.ctx(), "{user}:7", value)), reader, permit)
	for _, master := range t.servers {
		require.Eventually(t, clusterTimeout, "the list is empty", func() bool {
			return len(t.keysContaining(master, keyspace.LongLocks)) == 0
		})
	}
}

// Unlock replaces the lock with a placeholder for the MinHold, and lists it in a second round trip. With one node in
// quarantine and another partitioned, Unlock must still return promptly.
func TestUnlockWithALongMinHoldRespectsItsContext(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		locker, err := redlock.New(t.Clients()[:3])
		require.NoError(t, err)
		defer locker.Close()
		t.mustBootstrap(locker)
		locksByTimeout := map[time.Duration]*redlock.Lock{
			0:                      t.mustTryAcquire(locker, "lock:a", redlock.MinHold(week)),
			100 * time.Millisecond: t.mustTryAcquire(locker, "lock:b", redlock.MinHold(week)),
		}
		require.Eventually(t, hangTimeout, "all nodes have the locks", func() bool {
			return len(t.nodesWithKey("lock:b")) == 3
		})
		t.restart(t.Node(1))
		time.Sleep(2 * time.Second)
		t.Node(2).Cut()
		defer t.Node(2).Mend()
		for timeout, lock := range locksByTimeout {
			t.assertReturnsWithin(time.Second, func() { require.NoError(t, lock.Unlock(t.timeoutCtx(timeout))) })
		}
	}, redlocktest.Proxied(), redlocktest.Persist(redlocktest.Always))
}
