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

// Several batches in flight. See also testdata/window.txt.

// distant returns a node that knows its round trip of 40 ms.
func (s *subject) distant(settings string, hooks ...redis.Hook) *subject {
	s = s.another(settings)
	for _, hook := range hooks {
		s.addHook(hook)
	}
	s.do("load acquire release inspect")
	s.do("delay 20ms")
	s.do("release k warm -> refused")
	return s
}

// slowHook makes the next pipeline pause before it is sent, and after it has been answered.
type slowHook struct {
	hook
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

func TestBatchDoesNotOvertakeOneInASlowHook(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		slow := new(slowHook)
		s = s.distant("", slow)
		slow.before.Store(int64(10 * time.Millisecond))
		s.do("& acquire k mine -> granted after=50ms")
		s.do("release k mine -> granted after=50ms")
		s.do("GET k -> nil")
	})
}

func TestRepliesAreDeliveredInOrderDespiteASlowHook(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		slow := new(slowHook)
		s = s.distant("", slow)
		slow.after.Store(int64(10 * time.Millisecond))
		s.do("& acquire k mine -> granted after=50ms")
		s.do("sleep 1ms")
		s.do("release k mine -> granted after=49ms")
	})
}

// R7: each reply comes within the node timeout of the one before it, so the server is not silent.
func TestLaterBatchesOutlastTheNodeTimeoutWhileTheServerAnswers(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		slow := new(slowHook)
		s = s.distant("", slow)
		for i := range 3 {
			slow.after.Store(int64(time.Duration(i) * 70 * time.Millisecond))
			s.do(fmt.Sprintf("& acquire k%d v%[1]d -> granted after=%dms", i, 40+70*i))
		}
		s.do("await")
	})
}

// The server has answered, so its connection stays and its circuit is not touched.
func TestCallbackThatHangsCostsLaterBatchesOnlyTheirCallers(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.wire.dials.drain()
		s.Send(s.request(split("inspect k")), func(protocol.Reply) { time.Sleep(time.Second) })
		s.do("sleep 1ms")
		s.do("acquire k mine -> unknown timeout after=339ms")
		s.do("sleep 1s")
		s.do("release k mine -> granted")
		s.do("state -> up")
		require.Equal(t, "new connections", len(s.wire.dials.drain()), 0)
	})
}

// An observer may call Close, which flushes the node while the observer's own worker is the first of the window.
func TestFlushFromACallbackGetsTheRepliesOfLaterBatches(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("acquire k mine -> granted")
		s.Send(s.request(split("inspect k")), func(protocol.Reply) { s.Flush(s.t.Context()) })
		s.do("sleep 1ms")
		s.do("release k mine -> granted after=64ms")
		s.do("acquire k next -> granted after=40ms")
	})
}

func TestFewWorkersStayAfterABurst(t *testing.T) {
	simulated(t, func(s *subject) {
		s = s.distant("")
		for range 40 {
			s.do("& inspect k -> refused")
			s.do("sleep 1ms")
		}
		require.Equal(t, "workers during the burst", goroutines() > 2*maxIdleWorkers, true)
		s.do("await")
		require.Equal(t, "workers after it", goroutines(), maxIdleWorkers)
	})
}
