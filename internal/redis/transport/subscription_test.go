package transport

import (
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover R13: when a subscription is trusted, and when the node resubscribes. A node with peers verifies its
// subscription by publishing a test message, the echo, over its request connection.

// publish delivers a message to the subscription. An empty message breaks its connection.
func (f *fakeFixture) publish(text string) {
	f.published <- text
	synctest.Wait()
}

// deliverEcho delivers the node's most recent test message to the subscription.
func (f *fakeFixture) deliverEcho() {
	echoes := f.takeEvents("echo")
	f.publish(protocol.ParametersOf[protocol.Echo](&echoes[len(echoes)-1].req).Text)
}

// The delay between failed subscriptions doubles up to 2 s. "subscription" lists the state changes since its last use,
// and "deaf" means that Listen returns false.
func TestResubscribeBackoff(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.refusesSubscriptions.Store(true)
		f.run("listen")
		f.run("sleep 6s")
		f.requireEventTimes("subscribe", "0s 250ms 750ms 1.75s 3.75s 5.75s")
		f.run("subscription -> none")
		f.refusesSubscriptions.Store(false)
		f.run("sleep 2s")
		f.publish("") // An empty message breaks the connection.
		f.run("sleep 1s")
		f.requireEventTimes("subscribe", "7.75s 8.25s")
		f.run("subscription -> up down up")
		f.run("close")
		f.run("listen -> deaf")
	})
}

// The handshake's trial PUBLISH fails, so Listen returns false ("deaf").
func TestUserWithoutChannelPermissionsDoesNotSubscribe(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "besteffort", func(f *fakeFixture) {
		f.master.stubReplies("publish probe", "table") // This is the Lua type of an error reply.
		f.connectAndClearEvents()
		f.run("listen -> deaf")
	})
}

// The echo is a test message that a node publishes to verify its new subscription. Another message is published both
// before and after the echo, and only the second copy is delivered. Malformed text is ignored.
func TestMessagesCountOnlyAfterTheEcho(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "peer client=slot", func(f *fakeFixture) {
		text := encodeMessage("1", "free", protocol.NodeSpaceOf(f.facts.Rules()).Qualify("k"), "", "0", "")
		f.run("listen")
		f.publish(text)
		f.run("sleep 300ms")
		f.run("subscription -> none")
		f.deliverEcho()
		f.run("subscription -> up")
		f.publish("no message")
		f.publish(text)
		f.run("hear -> free k")
		require.Equal(f.t, "other messages", len(f.messages.drain()), 0)
		f.run("sleep 5s")
		f.requireEventCount("echo", 0)
		f.requireEventCount("unsubscribe", 0)

		// The subscription alone keeps the node's ownership of the server, even without another connection.
		f.requireRestResult(true)
		f.run("sleep 1s")
		other := newFakeFixture(f.testEnv, newFakeServer("other"), "peer client=slot")
		other.routeTo(f.master)
		other.run("check -> duplicate")
		f.run("unlisten")
		f.run("sleep 1s")
		other.run("check -> none")
		other.run("close")
	})
}

// The echo is a test message that a node publishes to verify its new subscription. If it never arrives, the node
// resends it every 250 ms and finally unsubscribes.
func TestSubscriptionThatIsNotConfirmedEnds(t *testing.T) {
	t.Parallel()
	for settings, c := range map[string]struct{ echoes, end string }{
		"peer":               {"0s 250ms 500ms", "750ms"},
		"peer timeout=500ms": {"0s 250ms 500ms 750ms", "1s"},
	} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			f.run("listen")
			f.run("sleep " + c.end)
			f.requireEventTimes("echo", c.echoes)
			f.requireEventTimes("unsubscribe", c.end)
			f.run("subscription -> none")
		})
	}
	// A master forwards messages to its replicas, so the echo may arrive although the master counts no subscriber. Such
	// a master would not hand off any lock.
	runWithFakes(t, "peer", func(f *fakeFixture) {
		f.master.delayReplies("echo", nodeTimeout/2)
		f.master.stubReplies("echo", resultRefused)
		f.run("listen")
		f.deliverEcho()
		f.run("sleep 200ms")
		f.requireEventTimes("unsubscribe", "50ms")
		f.run("subscription -> none")
	})
}

// Another node takes ownership of the server before the echo arrives, so the subscription is closed without ever being
// reported as up. The echo is a test message that a node publishes to verify its new subscription.
func TestSubscriptionToTheServerOfAnotherNodeEnds(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "peer", func(f *fakeFixture) {
		f.run("listen")
		f.requireRestResult(true)
		f.run("sleep 220ms")
		other := &peers.Member{OnContested: func(string) {}}
		_, err := f.peerGroup.Bind("first", other)
		require.NoError(f.t, err)
		defer f.peerGroup.Unbind("first", other, false /* serverRejected */)
		f.deliverEcho()
		f.requireEventTimes("unsubscribe", "220ms")
		f.run("subscription -> none")
	})
}
