package transport

import (
	"reflect"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// sendShared sends a request as a broadcast does. The result waits for the reply, and checks that the request is unchanged.
func (s *subject) sendShared(req protocol.Request) (await func() protocol.Reply) {
	req.Prepare()
	original := req
	replies := make(chan protocol.Reply, 1)
	s.SendShared(&req, time.Now(), replyFunc(func(reply protocol.Reply) { replies <- reply }), 0)
	return func() protocol.Reply {
		s.t.Helper()
		reply := <-replies
		require.Equal(s.t, "the shared request is unchanged", reflect.DeepEqual(req, original), true)
		return reply
	}
}

// occupy pauses the server with a batch in flight, so that later calls stay queued.
func (s *subject) occupy() {
	s.do("acquire k mine -> granted")
	s.do("pause")
	s.do("& inspect other")
	s.do("sleep 1ms")
}

func TestLongQueueLeavesASharedRepairUnchanged(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.occupy()
		for range maxQueueLengthToRestoreKeys + 1 {
			s.Send(s.request(split("inspect other")), nil)
		}
		await := s.sendShared(s.request(split("extend missing mine repair")))
		s.do("continue")
		require.Equal(s.t, "vote", await().Vote, quorum.Refused)
	})
}

func TestStallLeavesASharedExpireUnchanged(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.another("stall=1s")
		s.occupy()
		expire := protocol.Expire{Key: "k", Value: "mine", RepeatFor: time.Minute, Placeholder: "kept", PlaceholderTTL: time.Second}
		req := expire.Request()
		protocol.SetPatience(&req, &protocol.Patience{Limit: time.Second})
		await := s.sendShared(req)
		s.do("sleep 200ms")
		s.do("continue")
		require.Equal(s.t, "vote", await().Vote, quorum.Granted)
		s.do("life k -> left=800ms")
	})
}

// A call may wait in the queue, and again for a handshake. Counting the first wait twice would end a MinHold early.
func TestStallIsDiscountedOnce(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		req := protocol.Expire{PlaceholderTTL: time.Minute}.Request()
		c := &call{req: &req, queuedAt: time.Now()}
		for range 2 {
			time.Sleep(time.Second)
			c.discountStall(s.options.Timeout)
		}
		require.Equal(s.t, "placeholder's TTL", protocol.ExpireOf(c.req).PlaceholderTTL, 58*time.Second)
		require.Equal(s.t, "time until its end", time.Until(c.asAttempt().PlaceholderEnd), 58*time.Second)
	})
}

func TestFlushLeavesASharedReleaseUnchanged(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.occupy()
		await := s.sendShared(s.request(split("release k mine decided")))
		s.beginFlush()
		s.do("continue")
		require.Equal(s.t, "vote", await().Vote, quorum.Granted)
	})
}

// R7: the timer of a call that waits out a stall fires late, so the call behind it must set its own.
func TestCallBehindOneThatWaitsOutAStallKeepsItsNodeTimeout(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.another("stall=2s")
		s.occupy()
		patient := s.request(split("inspect k"))
		protocol.SetPatience(&patient, &protocol.Patience{Limit: time.Second})
		s.Send(patient, func(protocol.Reply) {})
		s.do("sleep 110ms")
		began := time.Now()
		s.sendShared(s.request(split("inspect k")))()
		require.Equal(s.t, "waited", time.Since(began), exact)
		s.do("continue")
	})
}
