package acceptance_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// slotOfB is the hash slot of the names that begin with {b}.
const slotOfB = 3300

// A shared lock has two keys, and a hash slot moves key by key.
func TestBestEffortKeepsReadersWhoseKeysAreOnTwoMasters(t *testing.T) {
	t.Parallel()
	t.Run("the marker moves first", func(t *testing.T) {
		splitKeysOfReaders(newClusterBed(t, 2, redlocktest.ClusterReplicas(0)), func(name string) string { return name })
	})
	t.Run("the set moves first", func(t *testing.T) {
		splitKeysOfReaders(newClusterBed(t, 2, redlocktest.ClusterReplicas(0)), keyspace.Readers)
	})
}

func splitKeysOfReaders(t *clusterBed, firstToMove func(name string) string) {
	const (
		kept     = "{b}kept"
		unlocked = "{b}unlocked"
		forced   = "{b}forced"
	)
	options := patient(long, []redlock.Option{redlock.WithBestEffort()})
	l := t.closing(redlock.NewUniversal(t.cluster.Client(), options...))
	staying := t.got(l.RLock(t.ctx(), kept))
	leaving := t.got(l.RLock(t.ctx(), unlocked))
	t.got(l.Lock(t.ctx(), forced))
	target := t.cluster.MasterOf(keyspace.HashSlotCount - 1)
	move, err := t.cluster.BeginMove(slotOfB, target)
	t.ok(err)
	t.ok(move.MoveKeys(firstToMove(kept), firstToMove(unlocked)))

	// Extend tries again until its context ends.
	t.check(staying.Extend(t.within(time.Second)) != nil, "a renewal was confirmed")
	t.ok(staying.Err())
	t.fails(leaving.Unlock(t.ctx()), redlock.ErrNoQuorum)
	t.fails(errOf(l.TryRLock(t.ctx(), kept)), redlock.ErrNoQuorum)
	t.fails(errOf(l.Inspect(t.ctx(), kept)), redlock.ErrNoQuorum)
	t.fails(errOf(l.TryLock(t.ctx(), kept)), redlock.ErrHeld)
	t.fails(l.ForceUnlock(t.ctx(), kept), redlock.ErrNoQuorum)
	t.ok(l.ForceUnlock(t.ctx(), forced))

	t.ok(move.Finish())
	t.ok(staying.Extend(t.ctx()))
	t.unlock(staying)
	t.await("the repeated release has freed its name", func() bool { return len(t.keysOn(target, "{b}")) == 0 })
}

// The old master of a moving hash slot creates no key, and a Downgrade needs the set of readers.
func TestDowngradeWaitsUntilItsKeyHasMoved(t *testing.T) {
	downgradeDuringMove(newClusterBed(t, 2, redlocktest.ClusterReplicas(0)))
}

func downgradeDuringMove(t *clusterBed) {
	options := patient(long, []redlock.Option{redlock.WithBestEffort()})
	l := t.closing(redlock.NewUniversal(t.cluster.Client(), options...))
	early := t.got(l.Lock(t.ctx(), "{b}early"))
	// A set of readers that has lost its marker, as after an eviction, lets the script get further before it fails.
	t.do(t.cluster.MasterOf(slotOfB).Node, "ZADD", keyspace.Readers("{b}late"), 1, "forgotten")
	late := t.got(l.Lock(t.ctx(), "{b}late"))
	t.ok(late.ExtendFor(t.ctx(), time.Hour))
	promisedEnd := late.Until()
	unlocked := t.got(l.Lock(t.ctx(), "{b}unlocked"))
	target := t.cluster.MasterOf(keyspace.HashSlotCount - 1)
	move, err := t.cluster.BeginMove(slotOfB, target)
	t.ok(err)
	t.ok(move.MoveKeys(early.Name()))
	t.ok(early.Downgrade(t.ctx()))

	resultOfLate := make(chan error, 1)
	resultOfUnlocked := make(chan error, 1)
	go func() { resultOfLate <- late.Downgrade(t.ctx()) }()
	go func() { resultOfUnlocked <- unlocked.Downgrade(t.ctx()) }()
	const wait = time.Second
	time.Sleep(wait) // The first rounds fail meanwhile.
	t.ok(late.Err())
	t.unlock(unlocked)
	t.fails(<-resultOfUnlocked, redlock.ErrReleased)

	t.ok(move.Finish())
	t.ok(<-resultOfLate)
	t.check(late.Until().Sub(promisedEnd) < wait, "the wait has prolonged the lock by %v", late.Until().Sub(promisedEnd))
	t.unlock(t.got(l.TryRLock(t.ctx(), late.Name())))
	t.fails(errOf(l.TryLock(t.ctx(), late.Name())), redlock.ErrHeld)
	t.unlock(late)
	t.unlock(early)
	t.await("no key is left", func() bool { return len(t.keysOn(target, "{b}")) == 0 })
}

// The check for such a move uses EXISTS, a right that best effort does not need.
func TestReadersNeedNoRightToExists(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		l := t.lockerAt(t.grant("locker", "+exists"), long, redlock.WithBestEffort())
		first := t.got(l.TryRLock(t.ctx(), "lock:a"))
		second := t.got(l.TryRLock(t.ctx(), "lock:a"))
		t.ok(errOf(l.Inspect(t.ctx(), "lock:a")))
		t.unlock(first)
		t.ok(l.ForceUnlock(t.ctx(), "lock:a"))
		t.check(second.Extend(t.ctx()) != nil, "a reader has outlived ForceUnlock")
	})
}
