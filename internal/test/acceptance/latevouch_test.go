package acceptance_test

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var bootstrapsByName = map[string]func(*redlock.Locker, context.Context) error{
	"Bootstrap":      (*redlock.Locker).Bootstrap,
	"ForceBootstrap": (*redlock.Locker).ForceBootstrap,
}

func TestLateVouchDoesNotLetAFlushedNodeVote(t *testing.T) {
	t.Parallel()
	// The first copy of the Vouch arrives after its repetition on a new connection.
	const vouchDelay = 2600 * time.Millisecond
	for name, bootstrap := range bootstrapsByName {
		for _, surveyDelay := range []time.Duration{0, 2200 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", survey delayed by ", surveyDelay), func(t *testing.T) {
				inBubble(t, func(t *bed) {
					for _, n := range t.Nodes() {
						delayFirstRequests(n, redlocktest.BeforeSend, map[node.Op]time.Duration{protocol.OpSurvey: surveyDelay, protocol.OpVouch: vouchDelay})
					}
					arrival := time.Now().Add(surveyDelay + vouchDelay)
					// The first call fails if the nodes refuse the repetition. An operator then calls again.
					if bootstrap(t.plain(), t.ctx()) != nil {
						t.ok(bootstrap(t.plain(), t.ctx()))
					}
					t.held(t.plain(), "lock:a")
					each(t.Nodes(), t.flush)
					t.check(time.Now().Before(arrival), "the first copy has arrived before the flush")
					time.Sleep(time.Until(arrival) + 100*time.Millisecond)
					t.fails(errOf(t.plain().TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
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
				inBubble(t, func(t *bed) {
					for _, n := range t.Nodes() {
						delayFirstRequests(n, redlocktest.BeforeReply, map[node.Op]time.Duration{protocol.OpSurvey: delay})
					}
					t.ok(bootstrap(t.plain(), t.ctx()))
				}, redlocktest.Tapped())
			})
		}
	}
}

func TestFleetLockerOutlastsALateVouch(t *testing.T) {
	t.Parallel()
	for _, lateNodes := range []int{1, 5} {
		t.Run(fmt.Sprint(lateNodes, " late"), func(t *testing.T) {
			inBubble(t, func(t *bed) {
				for _, n := range t.Nodes()[:lateNodes] {
					delayFirstRequests(n, redlocktest.BeforeSend, map[node.Op]time.Duration{protocol.OpVouch: 600 * time.Millisecond})
				}
				t.try(t.Locker(t.T), "lock:a")
				t.check(t.epoch(0).CaughtUp, "the late node does not vote")
			}, redlocktest.Tapped())
		})
	}
}

// delayFirstRequests holds back the first request of each of the given operations, or its result.
func delayFirstRequests(n *redlocktest.Node, point redlocktest.Point, delays map[node.Op]time.Duration) {
	wasSeen := map[node.Op]*atomic.Bool{}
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

func opOf(command redlocktest.Command) (op node.Op, isRequest bool) {
	var words []any
	for _, word := range command.Args() {
		words = append(words, word)
	}
	parsed, isRequest := node.ParseCommand(words)
	return parsed.Op, isRequest
}
