package upstream

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// subscriber is a fixture that has subscribed, and whose test message (the echo) is still unanswered.
type subscriber struct {
	*fixture
	stop     func()
	echo     sentRequest
	working  atomic.Bool
	messages atomic.Int32
}

func newSubscriber(t *testing.T) *subscriber {
	s := &subscriber{fixture: newFixture(t, config{options: nodeapi.Options{Peers: peers.NewGroup()}}, newMaster("a"))}
	s.mustConnect()
	stop, ok := s.server.Listen("locker", func(protocol.Message) { s.messages.Add(1) }, s.working.Store)
	require.Equal(t, "Listen succeeded", ok, true)
	s.stop = stop
	synctest.Wait()
	s.withLock(func() { s.echo = s.transport.sent[0] })
	return s
}

func (s *subscriber) publish(text string) {
	s.client.published <- text
	synctest.Wait()
}

// deliverEcho publishes the echo, and then answers its request. A server grants that request if it has a subscriber.
func (s *subscriber) deliverEcho(vote quorum.Vote) {
	s.publish(protocol.ParametersOf[protocol.Echo](&s.echo.req).Text)
	s.echo.onReply(protocol.Reply{Vote: vote})
	synctest.Wait()
}

// The echo is a test message that a node publishes to verify its new subscription. A granted echo means that the server
// counts a subscriber.
func TestSubscriptionDeliversMessagesOnlyAfterEcho(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSubscriber(t)
		s.publish(protocol.LastMessageText)
		require.Equal(t, "working before the echo", s.working.Load(), false)
		require.Equal(t, "messages before the echo", s.messages.Load(), 0)

		s.deliverEcho(quorum.Granted)
		s.publish(protocol.LastMessageText)
		require.Equal(t, "working after the echo", s.working.Load(), true)
		require.Equal(t, "messages after the echo", s.messages.Load(), 1)

		s.stop()
		advanceClock(time.Minute)
		require.Equal(t, "working after stop", s.working.Load(), false)
		require.Equal(t, "subscriptions after stop", s.client.subscriptions.Load(), 0)
	})
}

// The echo is a test message that a node publishes to verify its new subscription. A server without a subscriber
// refuses it. A replica also receives the echo, so its arrival alone does not prove that the subscription leads to the
// master.
func TestSubscriptionEndsIfServerHasNoSubscriber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSubscriber(t)
		s.deliverEcho(quorum.Refused)
		require.Equal(t, "working", s.working.Load(), false)
		require.Equal(t, "subscriptions", s.client.subscriptions.Load(), 0)
	})
}

// The echo is a test message that a node publishes to verify its new subscription.
func TestSubscriptionEndsIfEchoNeverArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSubscriber(t)
		advanceClock(3 * echoInterval)
		require.Equal(t, "echoes sent", len(s.transport.sent), 3)
		require.Equal(t, "subscriptions", s.client.subscriptions.Load(), 0)
	})
}

func TestSubscriptionRestartsWhenServerChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSubscriber(t)
		s.deliverEcho(quorum.Granted)

		s.client.routeTo(newMaster("b"))
		s.mustConnect()
		require.Equal(t, "subscriptions after the change", s.client.subscriptions.Load(), 0)

		advanceClock(minResubscribeDelay)
		require.Equal(t, "subscriptions after a pause", s.client.subscriptions.Load(), 1)
		require.Equal(t, "working before a new echo", s.working.Load(), false)
	})
}

func TestListenRefusesUnsupportedClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, target := range []driver.Target{{Deaf: true}, {Cluster: true}} {
			f := newFixture(t, config{target: target})
			if _, ok := f.server.Listen("locker", func(protocol.Message) {}, func(bool) {}); ok {
				t.Errorf("Listen succeeded for %+v", target)
			}
		}
	})
}
