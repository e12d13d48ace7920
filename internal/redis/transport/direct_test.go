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

type directConn struct{ driver.DirectConn }

func (directConn) CanExchangeDirectly() bool { return true }

// newDirectSendNode returns an idle node with a connection that has the given delay in each direction.
func (f *nodeFixture) newDirectSendNode(settings, delay string) *nodeFixture {
	f = f.newNode("direct " + settings)
	f.run("load acquire release inspect")
	f.run("delay " + delay)
	f.run("release k warm -> refused")
	f.run("sleep 1ms")
	return f
}

// sendAndRequireBlockedFor sends a request that allows a direct send, and checks how long Send blocks. In a direct
// send, the caller performs the round trip instead of a worker.
func (f *nodeFixture) sendAndRequireBlockedFor(line string, wantBlocked time.Duration) <-chan protocol.Reply {
	req := f.parseRequest(splitWords(line))
	req.AllowsDirectSend = true
	replied := make(chan protocol.Reply, 1)
	began := time.Now()
	f.Send(req, func(reply protocol.Reply) { replied <- reply })
	require.Equal(f.t, "the time in Send", time.Since(began), wantBlocked)
	return replied
}

// In a direct send, the caller performs the round trip instead of a worker. The server is paused, so Send returns after
// driver.DirectWait. The reply still arrives on the same connection.
func TestDirectSendLeavesASlowReplyToAnotherGoroutine(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newDirectSendNode("", "1ms" /* one-way delay */)
		f.network.dials.drain()
		f.run("pause")
		replied := f.sendAndRequireBlockedFor("acquire k mine", driver.DirectWait)
		f.run("sleep 50ms")
		f.run("continue")
		require.Equal(f.t, "vote", (<-replied).Vote, quorum.Granted)
		f.run("release k mine -> granted")
		require.Equal(f.t, "new connections", len(f.network.dials.drain()), 0)
	})
}

// In a direct send, the caller performs the round trip instead of a worker. Send blocks for one round trip, which
// returns NOSCRIPT. The retry happens in the background.
func TestDirectSendLeavesARetryToAnotherGoroutine(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newDirectSendNode("", "1ms" /* one-way delay */)
		f.run("SCRIPT FLUSH")
		replied := f.sendAndRequireBlockedFor("acquire k mine", 2*time.Millisecond)
		require.Equal(f.t, "vote", (<-replied).Vote, quorum.Granted)
	})
}

// strayConn completes a direct exchange promptly, but with the reply to another request.
type strayConn struct{ driver.DirectConn }

func (strayConn) ExchangeDirectly(_ context.Context, _ [][]any, results []wire.Result, onWritten func()) func() error {
	onWritten()
	results[0] = wire.Result{Err: nodeerror.ErrStrayReply}
	return nil
}

// In a direct send, the caller performs the round trip instead of a worker. strayConn simulates a reply that belongs to
// another command, so the grant must come from a retry.
func TestDirectSendIsRetriedAfterAStrayReply(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newDirectSendNode("", "1ms" /* one-way delay */)
		req := f.parseRequest(splitWords("acquire k mine"))
		protocol.EnsurePrepared(&req)
		replied := make(chan protocol.Reply, 1)
		handler := replyFunc(func(reply protocol.Reply) { replied <- reply })
		f.Node.mu.Lock()
		// sendDirectly releases the mutex.
		f.sendDirectly(strayConn{}, &call{req: &req, queuedAt: time.Now(), handler: handler})
		require.Equal(f.t, "vote", (<-replied).Vote, quorum.Granted)
	})
}

// While the circuit is open, the request fails without blocking the caller.
func TestDirectSendOfARejectedRequest(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newDirectSendNode("", "1ms" /* one-way delay */)
		f.Node.mu.Lock()
		for !f.breaker.IsOpen() {
			f.breaker.RecordFailedBatch(errWrongPassword, true /* permanent */, true /* outlastedStall */, time.Now())
		}
		f.Node.mu.Unlock()
		replied := f.sendAndRequireBlockedFor("acquire k mine", 0)
		require.Equal(f.t, "vote", (<-replied).Vote, quorum.Unknown)
	})
}

// In a direct send, the caller performs the round trip instead of a worker. A round trip of 6 ms exceeds
// driver.DirectWait, so Send does not block.
func TestNoDirectSendToADistantServer(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newDirectSendNode("", "3ms" /* one-way delay */)
		replied := f.sendAndRequireBlockedFor("acquire k mine", 0)
		require.Equal(f.t, "vote", (<-replied).Vote, quorum.Granted)
	})
}

// In a direct send, the caller performs the round trip instead of a worker. A request that arrives during a direct send
// does not wait for its reply, and takes only one round trip of 4 ms.
func TestBatchFollowsADirectSend(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newDirectSendNode("", "2ms" /* one-way delay */)
		acquire := f.parseRequest(splitWords("acquire k mine"))
		acquire.AllowsDirectSend = true
		blocked := make(chan time.Duration, 1)
		go func() {
			began := time.Now()
			f.Send(acquire, func(protocol.Reply) {})
			blocked <- time.Since(began)
		}()
		f.run("sleep 1ms")
		f.run("release k mine -> granted after=4ms")
		require.Equal(f.t, "the time in Send", <-blocked, 4*time.Millisecond)
	})
}
