package transport

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// directClient allows direct sends on simulated connections, which the go-redis adapter does not recognise as sockets.
type directClient struct{ driver.Client }

func (c directClient) Connect() driver.Conn {
	return directConn{c.Client.Connect().(driver.DirectConn)}
}

func (directClient) CarriesReceipts() {}

type directConn struct{ driver.DirectConn }

func (directConn) CanExchangeDirectly() bool { return true }

// readyForDirectSends returns an idle node with a connection that has the given delay in each direction.
func (s *subject) readyForDirectSends(settings, delay string) *subject {
	s = s.another("direct " + settings)
	s.do("load acquire release inspect")
	s.do("delay " + delay)
	s.do("release k warm -> refused")
	s.do("sleep 1ms")
	return s
}

// sendAwaited sends a request that allows a direct send, and checks how long Send blocks.
func (s *subject) sendAwaited(line string, wantBlocked time.Duration) <-chan protocol.Reply {
	req := s.request(split(line))
	protocol.AllowDirectSend(&req)
	replied := make(chan protocol.Reply, 1)
	began := time.Now()
	s.Send(req, func(reply protocol.Reply) { replied <- reply })
	require.Equal(s.t, "the time in Send", time.Since(began), wantBlocked)
	return replied
}

func TestDirectSendLeavesASlowReplyToAnotherGoroutine(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.readyForDirectSends("", "1ms")
		s.wire.dials.drain()
		s.do("pause")
		replied := s.sendAwaited("acquire k mine", driver.DirectWait)
		s.do("sleep 50ms")
		s.do("continue")
		require.Equal(s.t, "vote", (<-replied).Vote, quorum.Granted)
		s.do("release k mine -> granted")
		require.Equal(s.t, "new connections", len(s.wire.dials.drain()), 0)
	})
}

func TestDirectSendLeavesARetryToAnotherGoroutine(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.readyForDirectSends("", "1ms")
		s.do("SCRIPT FLUSH")
		replied := s.sendAwaited("acquire k mine", 2*time.Millisecond)
		require.Equal(s.t, "vote", (<-replied).Vote, quorum.Granted)
	})
}

// strayConn completes a direct exchange promptly, but with the reply to another request.
type strayConn struct{ driver.DirectConn }

func (strayConn) ExchangeDirectly(_ context.Context, _ [][]any, results []wire.Result, onWritten func()) func() error {
	onWritten()
	results[0] = wire.Result{Err: nodeerror.ErrStrayReply}
	return nil
}

func TestDirectSendIsRetriedAfterAStrayReply(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.readyForDirectSends("", "1ms")
		req := s.request(split("acquire k mine"))
		protocol.EnsurePrepared(&req)
		replied := make(chan protocol.Reply, 1)
		handler := replyFunc(func(reply protocol.Reply) { replied <- reply })
		s.Node.mu.Lock()
		s.sendDirectly(strayConn{}, &call{req: &req, queuedAt: time.Now(), handler: handler})
		require.Equal(s.t, "vote", (<-replied).Vote, quorum.Granted)
	})
}

func TestDirectSendOfARejectedRequest(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.readyForDirectSends("", "1ms")
		s.Node.mu.Lock()
		for !s.breaker.IsOpen() {
			s.breaker.RecordFailedBatch(errWrongPassword, true, true, time.Now())
		}
		s.Node.mu.Unlock()
		replied := s.sendAwaited("acquire k mine", 0)
		require.Equal(s.t, "vote", (<-replied).Vote, quorum.Unknown)
	})
}

func TestNoDirectSendToADistantServer(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.readyForDirectSends("", "3ms")
		replied := s.sendAwaited("acquire k mine", 0)
		require.Equal(s.t, "vote", (<-replied).Vote, quorum.Granted)
	})
}

func TestBatchFollowsADirectSend(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.readyForDirectSends("", "2ms")
		go s.sendAwaited("acquire k mine", 4*time.Millisecond)
		s.do("sleep 1ms")
		s.do("release k mine -> granted after=4ms")
	})
}
