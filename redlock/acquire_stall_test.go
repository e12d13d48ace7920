package redlock_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Half of the nodes stall, while a new competitor wins the other half in every round. Each round of the TryLock is
// therefore lost without a majority of votes. The competitors give up just before the stall ends.
func TestContendedTryLockWaitsOutAStallOfHalfTheNodes(t *testing.T) {
	for _, nodeCount := range []int{2, 4} {
		for _, stall := range []time.Duration{600 * ms, 2900 * ms} {
			t.Run(fmt.Sprint(nodeCount, " nodes, ", stall), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fleet := redlocktest.New(t, nodeCount, redlocktest.Piped())
					locker := fleet.Locker(t)
					require.NoError(t, errOf(locker.TryLock(t.Context(), "connect")))
					contended := fleet.Nodes()[:nodeCount/2]
					for _, stalled := range fleet.Nodes()[nodeCount/2:] {
						stalled.Pause()
						time.AfterFunc(stall, stalled.Resume)
					}
					var competitors sync.WaitGroup
					defer competitors.Wait()
					for _, n := range contended {
						competitors.Go(func() { occupyWithNewValues(t, n, "job", stall-50*ms) })
					}
					time.Sleep(ms)
					require.NoError(t, errOf(locker.TryLock(t.Context(), "job")))
				})
			})
		}
	}
}

// Without a quorum, a TryLock that finds a new key waits for one stall timeout, or for one node timeout if that is fixed.
// One node is down and one is unresponsive.
func TestContendedTryLockWithoutQuorumKeepsItsTimeouts(t *testing.T) {
	for want, opts := range map[time.Duration][]redlock.Option{3 * sec: nil, 500 * ms: {redlock.WithNodeTimeout(500 * ms)}} {
		synctest.Test(t, func(t *testing.T) {
			fleet := redlocktest.New(t, 3, redlocktest.Piped(), redlocktest.Proxied())
			fleet.Node(2).Delay(ms)
			locker := fleet.Locker(t, opts...)
			require.NoError(t, errOf(locker.TryLock(t.Context(), "job", redlock.Lease(10*sec))))
			time.Sleep(20 * ms)
			fleet.Node(0).Kill()
			fleet.Node(1).Pause()
			defer fleet.Node(1).Resume()
			start := time.Now()
			if _, err := locker.TryLock(t.Context(), "job"); err == nil {
				t.Error("the lock was granted twice")
			}
			require.Equal(t, "duration", time.Since(start).Truncate(10*ms), want)
		})
	}
}

// occupyWithNewValues imitates the rounds of competing clients on one node, for the given time.
func occupyWithNewValues(t *testing.T, n *redlocktest.Node, key string, duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(10 * ms) {
		n.Client().Set(t.Context(), key, fmt.Sprint("competitor-", time.Until(end)), 10*sec)
	}
	n.Client().Del(t.Context(), key)
}
