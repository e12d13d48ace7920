package transport

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover the window, which is the set of batches in flight on one connection. See also testdata/window.txt
// and testdata/windowfaults.txt.

// newNodeWith40msRoundTrip returns a node that has measured this latency, and so keeps several batches in flight.
func (f *nodeFixture) newNodeWith40msRoundTrip(settings string, hooks ...redis.Hook) *nodeFixture {
	f = f.newNode(settings)
	for _, hook := range hooks {
		f.addHook(hook)
	}
	f.run("load acquire release inspect")
	f.run("delay 20ms")
	f.run("release k warm -> refused")
	return f
}

// slowHook makes the next pipeline pause before it is sent, and after it has been answered.
type slowHook struct {
	pipelineHook
	before, after atomic.Int64
}

func (h *slowHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		before := time.Duration(h.before.Swap(0))
		after := time.Duration(h.after.Swap(0))
		time.Sleep(before)
		err := next(ctx, cmds)
		time.Sleep(after)
		return err
	}
}

// A go-redis hook delays the acquire by 10 ms before it is sent. The release must wait for it, so both take 50 ms.
func TestBatchDoesNotOvertakeOneInASlowHook(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		slow := new(slowHook)
		f = f.newNodeWith40msRoundTrip("", slow)
		slow.before.Store(int64(10 * time.Millisecond))
		f.run("& acquire k mine -> granted after=50ms")
		f.run("release k mine -> granted after=50ms")
		f.run("GET k -> nil")
		f.run("await")
	})
}

// A go-redis hook delays the acquire's reply by 10 ms. The release, sent 1 ms later, must not be answered before it.
func TestRepliesAreDeliveredInOrderDespiteASlowHook(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		slow := new(slowHook)
		f = f.newNodeWith40msRoundTrip("", slow)
		slow.after.Store(int64(10 * time.Millisecond))
		f.run("& acquire k mine -> granted after=50ms")
		f.run("sleep 1ms")
		f.run("release k mine -> granted after=49ms")
		f.run("await")
	})
}

// R7: each reply arrives within one node timeout of the previous reply, so no request times out.
func TestLaterBatchesOutlastTheNodeTimeoutWhileTheServerAnswers(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		slow := new(slowHook)
		f = f.newNodeWith40msRoundTrip("", slow)
		for i := range 3 {
			slow.after.Store(int64(time.Duration(i) * 70 * time.Millisecond))
			f.run(fmt.Sprintf("& acquire k%d v%[1]d -> granted after=%dms", i, 40+70*i))
		}
		f.run("await")
	})
}

// A reply handler blocks, so the next batch times out. The server has answered, so the connection stays open and the
// circuit stays closed.
func TestBlockedCallbackTimesOutLaterBatchesButKeepsConnection(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNodeWith40msRoundTrip("")
		f.network.dials.drain()
		f.Send(f.parseRequest(splitWords("inspect k")), func(protocol.Reply) { time.Sleep(time.Second) })
		f.run("sleep 1ms")
		f.run("acquire k mine -> unknown timeout after=339ms")
		f.run("sleep 1s")
		f.run("release k mine -> granted")
		f.run("state -> up")
		require.Equal(t, "new connections", len(f.network.dials.drain()), 0)
	})
}

// An observer may call Close, which flushes the node while the observer's own worker is the first of the window.
func TestFlushFromACallbackGetsTheRepliesOfLaterBatches(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNodeWith40msRoundTrip("")
		f.run("acquire k mine -> granted")
		f.Send(f.parseRequest(splitWords("inspect k")), func(protocol.Reply) { f.Flush(f.t.Context()) })
		f.run("sleep 1ms")
		f.run("release k mine -> granted after=64ms")
		f.run("acquire k next -> granted after=40ms")
	})
}

// A slow reply handler delays the delivery of two answered batches. "unlock" must still wait until its release has been
// written, which "wire release" confirms.
func TestUnlockWaitsForItsWriteWhileAnsweredBatchesAreDelivered(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNodeWith40msRoundTrip("")
		f.run("acquire k mine -> granted")
		f.Send(f.parseRequest(splitWords("inspect k")), func(protocol.Reply) { time.Sleep(2 * time.Millisecond) })
		f.run("sleep 0ms")
		f.run("& inspect other")
		f.run("sleep 41ms")
		f.network.writes.drain()
		f.run("unlock k mine")
		f.run("wire release -> 0s")
	})
}

// "&" sends without waiting. The count includes all transport and go-redis goroutines; only idle workers may remain.
func TestFewWorkersStayAfterABurst(t *testing.T) {
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNodeWith40msRoundTrip("")
		for range 40 {
			f.run("& inspect k -> refused")
			f.run("sleep 1ms")
		}
		require.Equal(t, "workers during the burst", countGoroutines() > 2*maxIdleWorkers, true)
		f.run("await")
		require.Equal(t, "workers after the burst", countGoroutines(), maxIdleWorkers)
	})
}
