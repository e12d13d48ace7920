package acceptance_test

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var bootstrapsByName = map[string]func(*redlock.Locker, context.Context) error{
	"Bootstrap":      (*redlock.Locker).Bootstrap,
	"ForceBootstrap": (*redlock.Locker).ForceBootstrap,
}

// A bootstrap reads the state of each node (Survey), and then lets the node vote (Vouch). A delayed Vouch that arrives
// after a flush must not let the node skip its quarantine.
func TestLateVouchDoesNotLetAFlushedNodeVote(t *testing.T) {
	t.Parallel()
	// The original Vouch arrives after its retry on a new connection.
	const vouchDelay = 2600 * time.Millisecond
	for name, bootstrap := range bootstrapsByName {
		for _, surveyDelay := range []time.Duration{0, 2200 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", survey delayed by ", surveyDelay), func(t *testing.T) {
				runOnFiveSimulatedNodes(t, func(t *fixture) {
					for _, n := range t.Nodes() {
						delayFirstRequests(n, redlocktest.BeforeSend,
							map[protocol.Op]time.Duration{protocol.OpSurvey: surveyDelay, protocol.OpVouch: vouchDelay})
					}
					arrival := time.Now().Add(surveyDelay + vouchDelay)
					// The first call fails if the nodes reject the retry. An operator would then call again.
					if bootstrap(t.plainLocker(), t.ctx()) != nil {
						require.NoError(t, bootstrap(t.plainLocker(), t.ctx()))
					}
					t.mustAcquireOnAllNodes(t.plainLocker(), "lock:a")
					forEach(t.Nodes(), t.flush)
					t.assertTrue(time.Now().Before(arrival), "the first copy has arrived before the flush")
					time.Sleep(time.Until(arrival) + 100*time.Millisecond)
					t.requireErrorMatches(errOf(t.plainLocker().TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
				}, redlocktest.Tapped())
			})
		}
	}
}

func TestBootstrapOutlastsASlowReplyToItsSurvey(t *testing.T) {
	t.Parallel()
	for name, bootstrap := range bootstrapsByName {
		for _, delay := range []time.Duration{700 * time.Millisecond, 1400 * time.Millisecond, 2200 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", ", delay), func(t *testing.T) {
				runOnFiveSimulatedNodes(t, func(t *fixture) {
					for _, n := range t.Nodes() {
						delayFirstRequests(n, redlocktest.BeforeReply, map[protocol.Op]time.Duration{protocol.OpSurvey: delay})
					}
					require.NoError(t, bootstrap(t.plainLocker(), t.ctx()))
				}, redlocktest.Tapped())
			})
		}
	}
}

// redlocktest.Fleet.Locker bootstraps the nodes even if the request that lets them vote (Vouch) is delayed.
func TestFleetLockerOutlastsALateVouch(t *testing.T) {
	t.Parallel()
	for _, lateNodes := range []int{1, 5} {
		t.Run(fmt.Sprint(lateNodes, " late"), func(t *testing.T) {
			runOnFiveSimulatedNodes(t, func(t *fixture) {
				for _, n := range t.Nodes()[:lateNodes] {
					delayFirstRequests(n, redlocktest.BeforeSend,
						map[protocol.Op]time.Duration{protocol.OpVouch: 600 * time.Millisecond})
				}
				t.mustTryAcquire(t.Locker(t.T), "lock:a")
				t.assertTrue(t.epoch(0).CaughtUp, "the late node does not vote")
			}, redlocktest.Tapped())
		})
	}
}

// delayFirstRequests delays the first request of each given operation, or its reply, depending on point.
func delayFirstRequests(n *redlocktest.Node, point redlocktest.Point, delays map[protocol.Op]time.Duration) {
	wasSeen := map[protocol.Op]*atomic.Bool{}
	for op := range delays {
		wasSeen[op] = new(atomic.Bool)
	}
	n.Tap(func(command redlocktest.Command) redlocktest.Action {
		op, isRequest := opOf(command)
		isScriptMissing := bytes.Contains(command.Reply(), []byte("NOSCRIPT"))
		if !isRequest || command.Point != point || isScriptMissing || delays[op] == 0 || wasSeen[op].Swap(true) {
			return redlocktest.Action{}
		}
		return redlocktest.Action{Delay: delays[op]}
	})
}

func opOf(command redlocktest.Command) (op protocol.Op, isRequest bool) {
	var args []any
	for _, word := range command.Args() {
		args = append(args, word)
	}
	parsed, isRequest := wire.ParseCommand(args)
	return parsed.Op, isRequest
}
