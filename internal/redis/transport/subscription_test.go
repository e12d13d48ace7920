package transport

import (
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/peers"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R13: when a subscription counts, and when it is made again.

// publish hands a text to the subscription. An empty one breaks its connection.
func (f *fake) publish(text string) {
	f.published <- text
	synctest.Wait()
}

// passEchoOn hands the last test message to the subscription.
func (f *fake) passEchoOn() {
	echoes := f.take("echo")
	f.publish(protocol.EchoOf(&echoes[len(echoes)-1].req).Text)
}

func TestPausesBetweenSubscriptions(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.refusesSubscriptions.Store(true)
		f.do("listen")
		f.do("sleep 6s")
		f.wantTimes("subscribe", "0s 250ms 750ms 1.75s 3.75s 5.75s")
		f.do("subscription -> none")
		f.refusesSubscriptions.Store(false)
		f.do("sleep 2s")
		f.publish("")
		f.do("sleep 1s")
		f.wantTimes("subscribe", "7.75s 8.25s")
		f.do("subscription -> up down up")
		f.do("close")
		f.do("listen -> deaf")
	})
}

func TestUserWithoutChannelsDoesNotListen(t *testing.T) {
	t.Parallel()
	faked(t, "besteffort", func(f *fake) {
		f.master.answer("publish probe", "table")
		f.connected()
		f.do("listen -> deaf")
	})
}

func TestMessagesCountOnlyAfterTheEcho(t *testing.T) {
	t.Parallel()
	faked(t, "peer client=slot", func(f *fake) {
		text := message("1", "free", protocol.NodeSpaceOf(f.facts.Rules()).Qualify("k"), "", "0", "")
		f.do("listen")
		f.publish(text)
		f.do("sleep 300ms")
		f.do("subscription -> none")
		f.passEchoOn()
		f.do("subscription -> up")
		f.publish("no message")
		f.publish(text)
		f.do("hear -> free k")
		require.Equal(f.t, "other messages", len(f.messages.drain()), 0)
		f.do("sleep 5s")
		f.wantCount("echo", 0)
		f.wantCount("unsubscribe", 0)

		// The subscription keeps the server from other nodes, also while no other connection does.
		f.rest(true)
		f.do("sleep 1s")
		rival := newFake(f.stage, newFakeServer("rival"), "peer client=slot")
		rival.leadTo(f.master)
		rival.do("check -> duplicate")
		f.do("unlisten")
		f.do("sleep 1s")
		rival.do("check -> none")
		rival.do("close")
	})
}

func TestSubscriptionThatIsNotConfirmedEnds(t *testing.T) {
	t.Parallel()
	for settings, c := range map[string]struct{ echoes, end string }{
		"peer":               {"0s 250ms 500ms", "750ms"},
		"peer timeout=500ms": {"0s 250ms 500ms 750ms", "1s"},
	} {
		faked(t, settings, func(f *fake) {
			f.do("listen")
			f.do("sleep " + c.end)
			f.wantTimes("echo", c.echoes)
			f.wantTimes("unsubscribe", c.end)
			f.do("subscription -> none")
		})
	}
	// A server passes messages on to its replicas, but hands no lock over unless it counts a subscriber itself.
	faked(t, "peer", func(f *fake) {
		f.master.delay("echo", exact/2)
		f.master.answer("echo", int64(0))
		f.do("listen")
		f.passEchoOn()
		f.do("sleep 200ms")
		f.wantTimes("unsubscribe", "50ms")
		f.do("subscription -> none")
	})
}

func TestSubscriptionToTheServerOfAnotherNodeEnds(t *testing.T) {
	t.Parallel()
	faked(t, "peer", func(f *fake) {
		f.do("listen")
		f.rest(true)
		f.do("sleep 220ms")
		rival := &peers.Member{OnContested: func(string) {}}
		_, err := f.list.Bind("first", rival)
		require.Equal(f.t, "the error of the other node", err, nil)
		defer f.list.Unbind("first", rival, false)
		f.passEchoOn()
		f.wantTimes("unsubscribe", "220ms")
		f.do("subscription -> none")
	})
}
