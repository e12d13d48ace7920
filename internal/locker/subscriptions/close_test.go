package subscriptions

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// A node may still hand a lock off to a waiter that has just left. Close therefore asks each node to echo a final
// message, and waits for it. Each row names what Close waits for, and want is how long it takes.
func TestCloseWaitsOnlyForPossibleHandoffs(t *testing.T) {
	grantAfter := func(f *fixture, d time.Duration) {
		time.AfterFunc(d, func() { f.nodes[0].publish(protocol.Message{Kind: protocol.MessageGranted, Key: "x", Value: "v"}) })
	}
	// In each case the last waiter has just left, and the last messages take 5 ms.
	tests := map[string]struct {
		prepare func(*fixture)
		want    time.Duration
	}{
		"the last message of each node": {func(f *fixture) { f.nodes[2].echoDelay = 9 * ms }, 9 * ms},
		"a lost message, for a node timeout after the last Release": {func(f *fixture) {
			f.nodes[2].echoDelay = 0
			time.Sleep(30 * ms)
		}, nodeTimeout - 30*ms},
		"not a node that rejects the request": {func(f *fixture) { f.nodes[2].rejectsRequests = true }, 5 * ms},
		"not a node without a subscription": {func(f *fixture) {
			f.nodes[2].echoDelay = 0
			f.nodes[2].setWorking(false)
		}, 5 * ms},
		"a waiter that is still leaving": {func(f *fixture) {
			f.Retain()
			time.AfterFunc(200*ms, f.Release)
		}, 205 * ms},
		"the release of a key that comes before the last message": {func(f *fixture) { grantAfter(f, 4*ms) }, 4*ms + replyDelay},
		"nothing after its context expires":                       {func(f *fixture) { f.Retain() }, time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			runWithManager(t, func(f *fixture) {
				f.Retain()
				f.confirmSubscriptionsOn(0, 1, 2)
				f.Release()
				test.prepare(f)
				ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
				defer cancel()
				f.assertDuration(test.want, func() { f.Close(ctx) })
				f.Retain()
				f.assertSubscriptions(subscriptionCounts{opened: 1, open: 0})
			})
		})
	}
}

func TestCloseSendsNothingIfNoMessageCanBeInFlight(t *testing.T) {
	tests := map[string]func(*fixture){
		"idle for a node timeout": func(*fixture) { time.Sleep(nodeTimeout) },
		"no longer subscribed": func(f *fixture) {
			f.group.Settings.NodeTimeout = time.Hour
			time.Sleep(2 * idleTimeout)
		},
	}
	for name, prepare := range tests {
		runWithManager(t, func(f *fixture) {
			f.Retain()
			f.confirmSubscriptionsOn(0, 1, 2)
			f.Release()
			prepare(f)
			f.assertDuration(0, func() { f.Close(f.t.Context()) })
			if requests := f.nodes[0].received(); len(requests) > 0 {
				f.t.Errorf("%s: Close has sent %+v", name, requests)
			}
		})
	}
}

// With a node timeout above the idle timeout, the subscriptions could otherwise end before the last messages arrive.
func TestSubscriptionsDoNotEndForIdlenessDuringClose(t *testing.T) {
	for _, releaseAfter := range []time.Duration{-ms, ms} {
		runWithManager(t, func(f *fixture) {
			f.group.Settings.NodeTimeout = time.Hour
			f.nodes[0].echoDelay = 3 * idleTimeout
			f.Retain()
			f.confirmSubscriptionsOn(0, 1, 2)
			time.AfterFunc(10*ms+releaseAfter, f.Release)
			time.AfterFunc(10*ms, func() { f.Close(f.t.Context()) })
			time.Sleep(2 * idleTimeout)
			f.assertSubscriptions(subscriptionCounts{opened: 1, open: 1})
			time.Sleep(2 * idleTimeout)
			f.assertSubscriptions(subscriptionCounts{opened: 1, open: 0})
		})
	}
}
