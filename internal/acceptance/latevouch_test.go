package acceptance_test

import (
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

func TestLateVouchDoesNotLetAFlushedNodeVote(t *testing.T) {
	t.Parallel()
	// The first copy of the Vouch arrives after its repetition on a new connection.
	const vouchDelay = 2600 * time.Millisecond
	for name, bootstrap := range map[string]func(*redlock.Locker, context.Context) error{
		"Bootstrap":      (*redlock.Locker).Bootstrap,
		"ForceBootstrap": (*redlock.Locker).ForceBootstrap,
	} {
		for _, surveyDelay := range []time.Duration{0, 2200 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", survey delayed by ", surveyDelay), func(t *testing.T) {
				inBubble(t, func(t *bed) {
					for _, n := range t.Nodes() {
						delayFirstRequests(n, map[node.Op]time.Duration{protocol.OpSurvey: surveyDelay, protocol.OpVouch: vouchDelay})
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
	inBubble(t, func(t *bed) {
		for _, n := range t.Nodes() {
			n.Tap(func(command redlocktest.Command) redlocktest.Action {
				op, isRequest := opOf(command)
				if isRequest && op == protocol.OpSurvey && command.Point == redlocktest.BeforeReply {
					return redlocktest.Action{Delay: 700 * time.Millisecond}
				}
				return redlocktest.Action{}
			})
		}
		t.ok(t.plain().Bootstrap(t.ctx()))
	}, redlocktest.Tapped())
}

func TestFleetLockerOutlastsALateVouch(t *testing.T) {
	t.Parallel()
	for _, lateNodes := range []int{1, 5} {
		t.Run(fmt.Sprint(lateNodes, " late"), func(t *testing.T) {
			inBubble(t, func(t *bed) {
				for _, n := range t.Nodes()[:lateNodes] {
					delayFirstRequests(n, map[node.Op]time.Duration{protocol.OpVouch: 600 * time.Millisecond})
				}
				t.try(t.Locker(t.T), "lock:a")
				t.check(t.epoch(0).CaughtUp, "the late node does not vote")
			}, redlocktest.Tapped())
		})
	}
}

// delayFirstRequests holds back the first request of each of the given operations on its way to a node.
func delayFirstRequests(n *redlocktest.Node, delays map[node.Op]time.Duration) {
	wasSeen := map[node.Op]*atomic.Bool{}
	for op := range delays {
		wasSeen[op] = new(atomic.Bool)
	}
	n.Tap(func(command redlocktest.Command) redlocktest.Action {
		op, isRequest := opOf(command)
		if !isRequest || command.Point != redlocktest.BeforeSend || delays[op] == 0 || wasSeen[op].Swap(true) {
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
