package counterexamples

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This test reproduces "tokens early_expiry". A write-back succeeds on any node that stores the client's value, even if
// that node has already issued the token to another client. Only an early expiry lets the other client in between.
func TestForwardClockStepRepeatsAToken(t *testing.T) {
	for _, test := range []struct {
		name       string
		step       time.Duration
		wantRepeat bool
	}{
		{"step of one TTL", maxTTL, true},
		{"control without a step", 0, false},
	} {
		simulate(t, test.name, func(t *testing.T) {
			fleet := newFleet(t, 3)
			mustBootstrap(t, fleet)
			previous := mustGetTokenOnce(t, fleet, 2)
			slow := connect(t, fleet, nil)
			fast := connect(t, fleet, []int{0})

			// Node 2 has missed a lock, so nodes 0 and 2 return different tokens and the slow client writes one back.
			mustDeliverAcquire := delayNext(t, fleet.Node(1), protocol.OpAcquire)
			mustDeliverWriteBack := delayNext(t, fleet.Node(2), protocol.OpFence)
			mustFinishTryLock := slow.startTryLock(t)

			// The step expires the slow client's key on node 2, and the fast client uses nodes 1 and 2.
			mustSetClock(t, fleet.Node(2), test.step)
			briefly, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			if lock, err := fast.TryLock(briefly, lockName); err == nil {
				previous = lock.Token()
				mustUnlock(t, lock)
			}

			// Node 1 stores the slow client's value, and confirms its write-back.
			mustDeliverAcquire()
			mustDeliverWriteBack()
			token := mustFinishTryLock().Token()
			require.Equal(t, "the token is repeated", token == previous, test.wantRepeat)
			require.Equal(t, "the token has increased", token > previous, !test.wantRepeat)
		})
	}
}

// This test reproduces "tokens skew". If too few other nodes can report the highest token, the catch-up sets the floor
// a minute ahead of the responding nodes' clocks. That floor is too low if a token came from a clock that was ahead.
func TestDataLossWithSkewedClocksLowersAToken(t *testing.T) {
	// The clocks advance during the quarantine, so a skew below its length is harmless.
	const tolerated, excessive = maxTTL - time.Second, maxTTL + 2*time.Second
	for _, test := range []struct {
		name       string
		run        func(t *testing.T, skew time.Duration) tokenHistory
		wantReport bool
	}{
		{"one of three while another is unreachable", loseOneWhileAnotherIsUnreachable, true},
		{"two of three", loseMajority, true},
		{"all three", loseAllOf(3), true},
		{"the only node", loseAllOf(1), false},
	} {
		for _, skew := range []time.Duration{excessive, tolerated, 0} {
			simulate(t, test.name+"/skew of "+skew.String(), func(t *testing.T) {
				history := test.run(t, skew)
				require.Equal(t, "the token has decreased", history.after < history.before, skew == excessive)
				require.Equal(t, "the token has increased", history.after > history.before, skew != excessive)
				require.Equal(t, "NodeSettled has an error", history.wasReported, test.wantReport)
			})
		}
	}

	simulate(t, "control in which both other nodes respond to the catch-up", func(t *testing.T) {
		fleet, before := newFleetWithFastNode(t, time.Hour)
		require.NoError(t, fleet.Node(0).RestartEmpty())
		idle := connect(t, fleet, nil)
		time.Sleep(2 * maxTTL)
		require.NoError(t, idle.Close())
		require.Equal(t, "the token has increased", mustGetTokenOnce(t, fleet, 1) > before, true)
	})

	simulate(t, "control in which all three restart with their data", func(t *testing.T) {
		fleet, before := newFleetWithFastNode(t, time.Hour)
		for _, node := range fleet.Nodes() {
			node.Kill()
			mustSetClock(t, node, 0)
			require.NoError(t, node.Restart())
		}
		require.Equal(t, "the token has increased", mustGetTokenOnce(t, fleet, 1) > before, true)
	})

	simulate(t, "all three while no client is running", func(t *testing.T) {
		fleet, before := newFleetWithFastNode(t, time.Hour)
		for _, node := range fleet.Nodes() {
			mustRestartEmptyWithCorrectClock(t, node)
		}
		// The nodes look like a new fleet, so the client has nothing to report.
		history := loseData(t, fleet, before, nil, nil)
		require.Equal(t, "the token has decreased", history.after < history.before, true)
		require.Equal(t, "NodeSettled has an error", history.wasReported, false)
	})
}

// tokenHistory has the tokens of the locks before and after a data loss.
type tokenHistory struct {
	before, after uint64
	// wasReported is true if a NodeSettled event had an error, which triggers the alert RedlockTokensDependOnClocks.
	wasReported bool
}

func loseOneWhileAnotherIsUnreachable(t *testing.T, skew time.Duration) tokenHistory {
	fleet, before := newFleetWithFastNode(t, skew)
	return loseData(t, fleet, before, fleet.Nodes()[:1], []int{1})
}

func loseMajority(t *testing.T, skew time.Duration) tokenHistory {
	fleet, before := newFleetWithFastNode(t, skew)
	return loseData(t, fleet, before, fleet.Nodes()[:2], nil)
}

func loseAllOf(size int) func(*testing.T, time.Duration) tokenHistory {
	return func(t *testing.T, skew time.Duration) tokenHistory {
		fleet := newFleet(t, size)
		mustSetClock(t, fleet.Node(0), skew)
		mustBootstrap(t, fleet)
		return loseData(t, fleet, mustGetTokenOnce(t, fleet), fleet.Nodes(), nil)
	}
}

// newFleetWithFastNode returns three nodes and their latest token. The token comes from the clock of node 1, which is
// ahead by skew, and node 2 has missed it.
func newFleetWithFastNode(t *testing.T, skew time.Duration) (*redlocktest.Fleet, uint64) {
	fleet := newFleet(t, 3)
	mustBootstrap(t, fleet)
	fast := fleet.Node(1)
	fast.Kill()
	mustSetClock(t, fast, skew)
	require.NoError(t, fast.Restart())
	// The lock waits for the catch-up of node 1, which puts the floor of that node a minute ahead of its clock.
	return fleet, mustGetTokenOnce(t, fleet, 2)
}

// loseData restarts nodes without data while a client is running, and then lets that client acquire the lock.
func loseData(
	t *testing.T, fleet *redlocktest.Fleet, before uint64, lost []*redlocktest.Node, unreachable []int,
) tokenHistory {
	var wasReported atomic.Bool
	c := connect(t, fleet, unreachable, redlock.WithObserver(func(_ context.Context, event redlock.Event) {
		if event.Kind == redlock.NodeSettled && event.Err != nil {
			wasReported.Store(true)
		}
	}))
	for _, node := range lost {
		mustRestartEmptyWithCorrectClock(t, node)
	}
	after := c.mustGetToken(t)
	require.NoError(t, c.Close())
	return tokenHistory{before: before, after: after, wasReported: wasReported.Load()}
}

func mustRestartEmptyWithCorrectClock(t *testing.T, node *redlocktest.Node) {
	t.Helper()
	node.Kill()
	mustSetClock(t, node, 0)
	require.NoError(t, node.RestartEmpty())
}

// mustGetTokenOnce returns the token of a lock of a short-lived client that cannot reach the given nodes.
func mustGetTokenOnce(t *testing.T, fleet *redlocktest.Fleet, unreachable ...int) uint64 {
	t.Helper()
	c := connect(t, fleet, unreachable)
	defer c.Close()
	return c.mustGetToken(t)
}

// This test reproduces "tokens early_catch_up no_fallback". Node 0 grants a token and loses its data. It catches up
// while the round is still in progress, and so before any other node has the token.
//
// A forward step alone shortens a quarantine by at most half a second, because the catch-up also checks the clients'
// clocks. The round must then last almost 10 s. With the default timeouts, the clients' clocks must disagree as well.
func TestEarlyCatchUpBreaksTokenOrder(t *testing.T) {
	longTimeout := []redlock.Option{redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(maxTTL)}
	for _, test := range []struct {
		name string
		// The step happens stepAt after the start of the round, which ends 200 ms later.
		stepAt, step time.Duration
		// clientSkew is how far the client that starts the quarantine is behind the client that ends it.
		clientSkew time.Duration
		options    []redlock.Option
		wantRepeat bool
	}{
		{"long round/step of 500ms", 9600 * time.Millisecond, halfSecond, 0, longTimeout, true},
		{"long round/control without a step", 9600 * time.Millisecond, 0, 0, longTimeout, false},
		{"short round/step and skewed clients", time.Second, maxTTL, maxTTL, nil, true},
		{"short round/control without a step", time.Second, 0, maxTTL, nil, false},
		{"short round/control without skewed clients", time.Second, maxTTL, 0, nil, false},
	} {
		simulate(t, test.name, func(t *testing.T) {
			fleet := newFleet(t, 3)
			node := fleet.Node(0)
			mustBootstrap(t, fleet)
			slow := connect(t, fleet, []int{2}, test.options...)

			start := time.Now()
			mustDeliverAcquire := delayNext(t, fleet.Node(1), protocol.OpAcquire)
			mustFinishTryLock := slow.startTryLock(t, redlock.Lease(maxTTL))
			slow.links[0].cut()
			require.NoError(t, node.RestartEmpty())

			// A new client starts the quarantine of a node that has lost its data, or ends a quarantine that is over.
			require.NoError(t, connect(t, fleet, nil).Close())
			mustBackdateQuarantineStart(t, node, test.clientSkew)
			sleepUntil(start, test.stepAt)
			mustSetClock(t, node, test.step)
			require.NoError(t, connect(t, fleet, nil).Close())

			sleepUntil(start, test.stepAt+200*time.Millisecond)
			mustDeliverAcquire()
			first := mustFinishTryLock()
			_ = first.Unlock(t.Context()) // Too few nodes may confirm the release.
			require.NoError(t, slow.Close())

			// Only node 1 has the token now. In the controls, node 0 reads it from there when its quarantine is over.
			sleepUntil(start, 2*maxTTL)
			require.NoError(t, connect(t, fleet, nil).Close())
			second := mustGetTokenOnce(t, fleet, 1)
			require.Equal(t, "the token is repeated", second == first.Token(), test.wantRepeat)
			require.Equal(t, "the token has increased", second > first.Token(), !test.wantRepeat)
		})
	}
}

// mustBackdateQuarantineStart changes the node's record of a client's time at the start of the quarantine, as if that
// client's clock had been behind. All clients of a simulation share one clock. The record is a negated time in ms.
func mustBackdateQuarantineStart(t *testing.T, node *redlocktest.Node, skew time.Duration) {
	t.Helper()
	const counters, member = "redlock:tokens", "began"
	require.NoError(t, node.Client().ZScore(t.Context(), counters, member).Err())
	require.NoError(t, node.Client().ZIncrBy(t.Context(), counters, float64(skew.Milliseconds()), member).Err())
}
