package subscriptions

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
)

func TestCloseWaitsOnlyForWhatMayStillBringAKey(t *testing.T) {
	grantAfter := func(f *fixture, d time.Duration) {
		time.AfterFunc(d, func() { f.nodes[0].publish(node.Message{Kind: node.Granted, Key: "x", Value: "v"}) })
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
		"no node that rejects the request": {func(f *fixture) { f.nodes[2].rejectsRequests = true }, 5 * ms},
		"no node without a subscription": {func(f *fixture) {
			f.nodes[2].echoDelay = 0
			f.nodes[2].setWorking(false)
		}, 5 * ms},
		"a waiter that is still leaving": {func(f *fixture) {
			f.Retain()
			time.AfterFunc(200*ms, f.Release)
		}, 205 * ms},
		"the release of a key that comes before the last message": {func(f *fixture) { grantAfter(f, 4*ms) }, 4*ms + replyDelay},
		"nothing once its context has ended":                      {func(f *fixture) { f.Retain() }, time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			play(t, func(f *fixture) {
				f.Retain()
				f.establish(0, 1, 2)
				f.Release()
				test.prepare(f)
				ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
				defer cancel()
				f.wantDuration(test.want, func() { f.Close(ctx) })
				f.Retain()
				f.wantSubscriptions(1, 0)
			})
		})
	}
}

func TestCloseAsksForNothingIfNoMessageCanBeOnItsWay(t *testing.T) {
	tests := map[string]func(*fixture){
		"idle for a node timeout": func(*fixture) { time.Sleep(nodeTimeout) },
		"no longer subscribed": func(f *fixture) {
			f.group.Settings.NodeTimeout = time.Hour
			time.Sleep(2 * idleTimeout)
		},
	}
	for name, prepare := range tests {
		play(t, func(f *fixture) {
			f.Retain()
			f.establish(0, 1, 2)
			f.Release()
			prepare(f)
			f.wantDuration(0, func() { f.Close(f.t.Context()) })
			if requests := f.nodes[0].received(); len(requests) > 0 {
				f.t.Errorf("%s: Close has sent %+v", name, requests)
			}
		})
	}
}

// With a node timeout above the idle timeout, the subscriptions could otherwise end before the last messages arrive.
func TestSubscriptionsDoNotEndForIdlenessDuringClose(t *testing.T) {
	for _, releaseAfter := range []time.Duration{-ms, ms} {
		play(t, func(f *fixture) {
			f.group.Settings.NodeTimeout = time.Hour
			f.nodes[0].echoDelay = 3 * idleTimeout
			f.Retain()
			f.establish(0, 1, 2)
			time.AfterFunc(10*ms+releaseAfter, f.Release)
			time.AfterFunc(10*ms, func() { f.Close(f.t.Context()) })
			time.Sleep(2 * idleTimeout)
			f.wantSubscriptions(1, 1)
			time.Sleep(2 * idleTimeout)
			f.wantSubscriptions(1, 0)
		})
	}
}
