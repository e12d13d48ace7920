package groups_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Before its first lock, a client verifies the group count with group 0. Wait limits how long that check waits for
// unresponsive nodes.
func TestWaitBoundsGroupCountCheck(t *testing.T) {
	const wait = 400 * time.Millisecond
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		fleets = fleets[:2]
		require.NoError(t, mustOpenGroups(t, fleets).Bootstrap(t.Context()))
		g := mustOpenGroups(t, fleets)
		name := lockNameInGroup(g, 1)
		locker := g.For(name)
		for _, n := range fleets[0].Nodes() {
			n.Pause()
		}
		calls := []func() error{
			func() error { return errOf(locker.Lock(t.Context(), name, redlock.Wait(wait), redlock.Fair())) },
			func() error { return errOf(locker.Lock(t.Context(), name, redlock.Wait(wait))) },
			func() error { return errOf(locker.TryLock(t.Context(), name, redlock.Wait(wait))) },
			func() error { return errOf(locker.Semaphore(name, 2).Acquire(t.Context(), redlock.Wait(wait))) },
		}
		for i, call := range calls {
			start := time.Now()
			requireErrorWithText(t, call(), redlock.ErrNoQuorum, "group 0 must confirm")
			if took := time.Since(start); took > wait+wait/4 {
				t.Errorf("call %d took %v", i, took)
			}
		}

		// Even a tiny Wait does not interrupt nodes that respond within the node timeout.
		for _, n := range fleets[0].Nodes() {
			n.Resume()
			n.Delay(10 * time.Millisecond)
		}
		require.NoError(t, errOf(mustOpenGroups(t, fleets).For(name).Lock(t.Context(), name, redlock.Wait(time.Nanosecond))))
	})
}

// A majority of the nodes is paused. Wait also limits the rollback of the failed attempt and the subsequent probes, so
// TryLock returns soon after WaitForNodes has elapsed.
func TestWaitBoundsTryLockRollbackAndProbes(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := mustOpenGroups(t, fleets[:1])
		require.NoError(t, g.Bootstrap(t.Context()))
		fleets[0].Node(1).Pause()
		fleets[0].Node(2).Pause()
		start := time.Now()
		_, err := g.For("x").TryLock(t.Context(), "x",
			redlock.Wait(time.Millisecond), redlock.WaitForNodes(time.Second), redlock.MinHold(time.Second))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		if took := time.Since(start); took > 1500*time.Millisecond {
			t.Errorf("TryLock took %v", took)
		}
	})
}

// Wait is measured from the start of the call. The first attempt uses it up, so the second attempt waits only one node
// timeout for the paused nodes.
func TestWaitSpansAllAttemptsOfMultiGroupTryLock(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		fleets = fleets[:2]
		g := mustOpenGroups(t, fleets)
		require.NoError(t, g.Bootstrap(t.Context()))
		for _, n := range fleets[1].Nodes() {
			n.Pause()
		}
		start := time.Now()
		set := g.Set(lockNameInGroup(g, 0), lockNameInGroup(g, 1))
		_, err := set.TryLock(t.Context(), redlock.Wait(time.Second), redlock.WaitForNodes(1100*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("TryLock took %v", took)
		}
	})
}

// The nodes are paused after Resume has replaced the value, but before they receive the release of the old value.
// Resume succeeds as soon as Wait has elapsed.
func TestWaitBoundsTheLastStepOfResume(t *testing.T) {
	runWithThreeFleets(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := mustOpenGroups(t, fleets[:1])
		require.NoError(t, g.Bootstrap(t.Context()))
		lock, err := g.For("x").Lock(t.Context(), "x")
		require.NoError(t, err)
		for _, n := range fleets[0].Nodes() {
			n.Delay(10 * time.Millisecond)
			time.AfterFunc(15*time.Millisecond, n.Pause)
		}
		start := time.Now()
		require.NoError(t, errOf(g.For("x").Resume(t.Context(), "x", lock.Value(), redlock.Wait(time.Second))))
		if took := time.Since(start); took != time.Second {
			t.Errorf("Resume took %v", took)
		}
	})
}
