package subscriptions

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

func TestSubscriptionsLastFromTheFirstRetainUntilIdleAfterTheLastRelease(t *testing.T) {
	runWithManager(t, func(f *fixture) {
		f.assertSubscriptions(subscriptionCounts{opened: 0, open: 0})
		for opened := int32(1); opened <= 2; opened++ {
			f.Retain()
			f.Retain()
			f.Release()
			time.Sleep(2 * idleTimeout)
			f.Release()
			time.Sleep(idleTimeout - 1)
			f.Retain()
			time.Sleep(2 * idleTimeout)
			f.Release()
			time.Sleep(idleTimeout - 1)
			f.assertSubscriptions(subscriptionCounts{opened: opened, open: 1})
			time.Sleep(time.Nanosecond)
			f.assertSubscriptions(subscriptionCounts{opened: opened, open: 0})
		}
	})
}

func TestNoNodeIsSubscribedToIfOneCannotSendMessages(t *testing.T) {
	runWithManager(t, func(f *fixture) {
		f.nodes[1].cannotListen = true
		f.Retain()
		f.Retain()
		f.assertSubscriptions(subscriptionCounts{opened: 1, open: 0})
		f.assertAwaitReady(awaitCase{maxWait: time.Hour, ready: false, takes: 0})
	})
}

func TestMajorityIsReportedEachTimeThatItIsReached(t *testing.T) {
	runWithManager(t, func(f *fixture) {
		f.Retain()
		for i, step := range []struct {
			node       int
			works      bool
			ready      bool
			majorities int32
		}{
			{0, true, false, 0},
			{1, true, true, 1},
			{2, true, true, 1},
			{0, false, true, 1},
			{1, false, false, 1},
			{0, true, true, 2},
		} {
			f.nodes[step.node].setWorking(step.works)
			if f.Ready() != step.ready || f.majorityReports.Load() != step.majorities {
				f.t.Errorf("after step %d, Ready is %v and there were %d reports", i, f.Ready(), f.majorityReports.Load())
			}
		}
	})
}

func TestStateOfClosedSubscriptionsDoesNotAffectNewOnes(t *testing.T) {
	runWithManager(t, func(f *fixture) {
		f.Retain()
		f.confirmSubscriptionsOn(0, 1)
		setOldWorking := f.nodes[0].setWorking
		f.Release()
		time.Sleep(2 * idleTimeout)
		f.assertAwaitReady(awaitCase{maxWait: time.Hour, ready: false, takes: 0})
		f.Retain()
		f.assertAwaitReady(awaitCase{maxWait: ms, ready: false, takes: ms})
		f.confirmSubscriptionsOn(0, 1)
		setOldWorking(false)
		f.assertAwaitReady(awaitCase{maxWait: time.Hour, ready: true, takes: 0})
	})
}

func TestAwaitReadyReturnsOnceAMajorityIsSubscribed(t *testing.T) {
	runWithManager(t, func(f *fixture) {
		f.Retain()
		time.AfterFunc(10*ms, func() { f.confirmSubscriptionsOn(0) })
		time.AfterFunc(30*ms, func() { f.confirmSubscriptionsOn(2) })
		// A single subscription does not prolong the wait.
		f.assertAwaitReady(awaitCase{maxWait: 20 * ms, ready: false, takes: 20 * ms})
		f.assertAwaitReady(awaitCase{maxWait: time.Hour, ready: true, takes: 10 * ms})
	})
}

// The Redis user may lack permission to subscribe. After one call has waited for a full node timeout, later calls skip
// the wait for a while.
func TestAwaitReadyIsSkippedAfterAFullTimeout(t *testing.T) {
	runWithManager(t, func(f *fixture) {
		f.Retain()
		ctx, cancel := context.WithTimeout(f.t.Context(), ms)
		defer cancel()
		f.assertDuration(ms, func() { f.AwaitReady(ctx, time.Hour) })
		f.assertAwaitReady(awaitCase{maxWait: nodeTimeout - 1, ready: false, takes: nodeTimeout - 1})
		f.assertAwaitReady(awaitCase{maxWait: nodeTimeout, ready: false, takes: nodeTimeout})
		time.Sleep(skipAwaitReadyAfterTimeoutFor - 1)
		f.assertAwaitReady(awaitCase{maxWait: time.Hour, ready: false, takes: 0})
		time.Sleep(time.Nanosecond)
		f.assertAwaitReady(awaitCase{maxWait: time.Hour, ready: false, takes: nodeTimeout})
		f.confirmSubscriptionsOn(0, 1)
		f.assertAwaitReady(awaitCase{maxWait: time.Hour, ready: true, takes: 0})
	})
}

func TestMessageGoesToTheWaitersThenToItsReceiverAndIsOtherwiseUndone(t *testing.T) {
	tests := []struct {
		name                                   string
		waitersUse, receiverUses, unregistered bool
		wantOffered                            int32
		wantRequests                           int
	}{
		{name: "the waiters use it", waitersUse: true, receiverUses: true},
		{name: "the receiver uses it", receiverUses: true, wantOffered: 1},
		{name: "nobody uses it", wantOffered: 1, wantRequests: 1},
		{name: "the receiver has gone", receiverUses: true, unregistered: true, wantRequests: 1},
	}
	for _, test := range tests {
		runWithManager(t, func(f *fixture) {
			f.Retain()
			f.waiting.uses = test.waitersUse
			receiver := &fakeReceiver{uses: test.receiverUses}
			f.Register("v", receiver)
			if test.unregistered {
				f.Unregister("v")
			}
			f.nodes[1].publish(protocol.Message{Kind: protocol.MessageGranted, Key: "x", Value: "v"})
			offered := receiver.offered.Load()
			requests := len(f.nodes[1].received())
			if offered != test.wantOffered || requests != test.wantRequests {
				f.t.Errorf("%s: the receiver got %d messages, and the node %d requests", test.name, offered, requests)
			}
		})
	}
}

func TestUnwantedMessageIsUndoneOnItsNode(t *testing.T) {
	family, _ := keyspace.Space{}.SemaphoreFamily("p")
	slot := keyspace.Slot(family, 2)
	removal := func(key string, slots int) []protocol.Request {
		entries := []protocol.QueueEntry{{Waiter: "gone"}}
		return []protocol.Request{protocol.Poll{Key: key, SlotCount: slots, Entries: entries, WakeOthers: true}.Request()}
	}
	tests := []struct {
		name    string
		message protocol.Message
		want    []protocol.Request
	}{
		{
			"a key is released",
			protocol.Message{Kind: protocol.MessageGranted, Key: "x", Value: "v"},
			[]protocol.Request{protocol.Release{Key: "x", Value: "v", RepeatFor: maxTTL}.Request()},
		},
		{"a waiter leaves the queue of a lock", protocol.Message{Kind: protocol.MessageFree, Key: "x", Value: "v", Next: "gone"}, removal("x", 0)},
		{
			"a waiter leaves the queue of a semaphore",
			protocol.Message{Kind: protocol.MessageFree, Key: slot, Value: protocol.WithSlotCount("v", 3), Next: "gone"},
			removal(family, 3),
		},
		{"a waiter for one slot by its name", protocol.Message{Kind: protocol.MessageFree, Key: slot, Value: "v", Next: "gone"}, removal(slot, 0)},
		{"a notification about a waiter needs no request", protocol.Message{Kind: protocol.MessageWaits, Key: "x", Value: "v"}, nil},
	}
	for _, test := range tests {
		runWithManager(t, func(f *fixture) {
			f.Retain()
			f.nodes[1].publish(test.message)
			if got := f.nodes[1].received(); !reflect.DeepEqual(got, test.want) {
				f.t.Errorf("%s: the node gets %+v, want %+v", test.name, got, test.want)
			}
		})
	}
}

func TestDepartedWaiterHasOneRemovalInFlightPerNode(t *testing.T) {
	runWithManager(t, func(f *fixture) {
		f.Retain()
		offer := func(i int, key, waiter string, wantRequests int) {
			f.t.Helper()
			f.nodes[i].publish(protocol.Message{Kind: protocol.MessageFree, Key: key, Value: "v", Next: waiter})
			if got := len(f.nodes[i].received()); got != wantRequests {
				f.t.Errorf("after an offer of %s to %s, node %d has had %d requests, want %d", key, waiter, i, got, wantRequests)
			}
		}
		offer(0, "x", "a", 1)
		offer(0, "x", "a", 1)
		offer(0, "x", "b", 2)
		offer(0, "y", "a", 3)
		offer(1, "x", "a", 1)
		time.Sleep(2 * replyDelay)
		offer(0, "x", "a", 4)
	})
}
