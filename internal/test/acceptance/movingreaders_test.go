package acceptance_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// slotOfB is the hash slot of the names that begin with {b}.
const slotOfB = 3300

// A shared lock has two keys, a marker and a set of readers, and a hash slot migrates key by key. While the keys are on
// different masters, operations on the lock fail, but it stays held and excludes writers.
func TestBestEffortKeepsReadersWhoseKeysAreOnTwoMasters(t *testing.T) {
	t.Parallel()
	t.Run("the marker moves first", func(t *testing.T) {
		splitKeysOfReaders(newClusterFixture(t, 2, redlocktest.ClusterReplicas(0)), func(name string) string {
			return name
		})
	})
	t.Run("the set moves first", func(t *testing.T) {
		splitKeysOfReaders(newClusterFixture(t, 2, redlocktest.ClusterReplicas(0)), keyspace.Readers)
	})
}

func splitKeysOfReaders(t *clusterFixture, firstToMove func(name string) string) {
	const (
		kept     = "{b}kept"
		unlocked = "{b}unlocked"
		forced   = "{b}forced"
	)
	options := testOptions(minuteTTL, redlock.WithBestEffort())
	locker := t.mustOpen(redlock.NewUniversal(t.cluster.Client(), options...))
	staying := t.mustLock(locker.RLock(t.ctx(), kept))
	leaving := t.mustLock(locker.RLock(t.ctx(), unlocked))
	t.mustLock(locker.Lock(t.ctx(), forced))
	target := t.cluster.MasterOf(keyspace.HashSlotCount - 1)
	move, err := t.cluster.BeginMove(slotOfB, target)
	require.NoError(t, err)
	require.NoError(t, move.MoveKeys(firstToMove(kept), firstToMove(unlocked)))

	// Extend retries until its context expires.
	t.assertTrue(staying.Extend(t.timeoutCtx(time.Second)) != nil, "a renewal was confirmed")
	require.NoError(t, staying.Err())
	t.requireErrorMatches(leaving.Unlock(t.ctx()), redlock.ErrNoQuorum)
	t.requireErrorMatches(errOf(locker.TryRLock(t.ctx(), kept)), redlock.ErrNoQuorum)
	t.requireErrorMatches(errOf(locker.Inspect(t.ctx(), kept)), redlock.ErrNoQuorum)
	t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), kept)), redlock.ErrHeld)
	t.requireErrorMatches(locker.ForceUnlock(t.ctx(), kept), redlock.ErrNoQuorum)
	require.NoError(t, locker.ForceUnlock(t.ctx(), forced))

	require.NoError(t, move.Finish())
	require.NoError(t, staying.Extend(t.ctx()))
	t.mustUnlock(staying)
	require.Eventually(t, clusterTimeout, "the retried release has deleted the keys", func() bool {
		return len(t.keysContaining(target, "{b}")) == 0
	})
}

// The source of a migrating hash slot creates no new keys, but Downgrade has to create the set of readers. It therefore
// waits until the lock's key has moved.
func TestDowngradeWaitsUntilItsKeyHasMoved(t *testing.T) {
	downgradeDuringMove(newClusterFixture(t, 2, redlocktest.ClusterReplicas(0)))
}

func downgradeDuringMove(t *clusterFixture) {
	options := testOptions(minuteTTL, redlock.WithBestEffort())
	locker := t.mustOpen(redlock.NewUniversal(t.cluster.Client(), options...))
	early := t.mustLock(locker.Lock(t.ctx(), "{b}early"))
	// A set of readers that has lost its marker, as after an eviction, lets the script get further before it fails.
	t.runCommand(t.cluster.MasterOf(slotOfB).Node, "ZADD", keyspace.Readers("{b}late"), 1, "forgotten")
	late := t.mustLock(locker.Lock(t.ctx(), "{b}late"))
	require.NoError(t, late.ExtendFor(t.ctx(), time.Hour))
	promisedEnd := late.Until()
	unlocked := t.mustLock(locker.Lock(t.ctx(), "{b}unlocked"))
	target := t.cluster.MasterOf(keyspace.HashSlotCount - 1)
	move, err := t.cluster.BeginMove(slotOfB, target)
	require.NoError(t, err)
	require.NoError(t, move.MoveKeys(early.Name()))
	require.NoError(t, early.Downgrade(t.ctx()))

	resultOfLate := make(chan error, 1)
	resultOfUnlocked := make(chan error, 1)
	go func() { resultOfLate <- late.Downgrade(t.ctx()) }()
	go func() { resultOfUnlocked <- unlocked.Downgrade(t.ctx()) }()
	const wait = time.Second
	time.Sleep(wait) // The first rounds fail meanwhile.
	require.NoError(t, late.Err())
	t.mustUnlock(unlocked)
	t.requireErrorMatches(<-resultOfUnlocked, redlock.ErrReleased)

	require.NoError(t, move.Finish())
	require.NoError(t, <-resultOfLate)
	t.assertTrue(late.Until().Sub(promisedEnd) < wait,
		"the wait has prolonged the lock by %v", late.Until().Sub(promisedEnd))
	t.mustUnlock(t.mustLock(locker.TryRLock(t.ctx(), late.Name())))
	t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), late.Name())), redlock.ErrHeld)
	t.mustUnlock(late)
	t.mustUnlock(early)
	require.Eventually(t, clusterTimeout, "no key is left", func() bool {
		return len(t.keysContaining(target, "{b}")) == 0
	})
}

// Detecting a half-migrated shared lock uses EXISTS, but best-effort mode must work without that permission.
func TestReadersNeedNoPermissionForExists(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		locker := t.lockerFromURLs(t.addUserWithout("locker", "+exists"), minuteTTL, redlock.WithBestEffort())
		first := t.mustLock(locker.TryRLock(t.ctx(), "lock:a"))
		second := t.mustLock(locker.TryRLock(t.ctx(), "lock:a"))
		require.NoError(t, errOf(locker.Inspect(t.ctx(), "lock:a")))
		t.mustUnlock(first)
		require.NoError(t, locker.ForceUnlock(t.ctx(), "lock:a"))
		t.assertTrue(second.Extend(t.ctx()) != nil, "a reader has outlived ForceUnlock")
	})
}
