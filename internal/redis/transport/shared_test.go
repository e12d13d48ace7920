package transport

import (
	"reflect"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// sendShared sends a request the way a broadcast does, which shares one Request among all nodes. The returned function
// waits for the reply and checks that the node has not modified the request.
func (f *nodeFixture) sendShared(req protocol.Request) (waitForReply func() protocol.Reply) {
	req.Prepare()
	original := req
	replies := make(chan protocol.Reply, 1)
	f.SendShared(&req, time.Now(), replyFunc(func(reply protocol.Reply) { replies <- reply }), 0)
	return func() protocol.Reply {
		f.t.Helper()
		reply := <-replies
		require.Equal(f.t, "the shared request is unchanged", reflect.DeepEqual(req, original), true)
		return reply
	}
}

// pauseWithBatchInFlight acquires the key "k" and pauses the server with a batch in flight, so that later calls stay
// queued.
func (f *nodeFixture) pauseWithBatchInFlight() {
	f.run("acquire k mine -> granted")
	f.run("pause")
	f.run("& inspect other")
	f.run("sleep 1ms")
}

// A repair is an extension that also restores a missing key. Behind a long queue, a repair is sent as a plain
// extension, which is refused here. The node must make that change on a copy, because other nodes share the request.
func TestLongQueueLeavesASharedRepairUnchanged(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.pauseWithBatchInFlight()
		for range maxQueueLengthToRestoreKeys + 1 {
			f.Send(f.parseRequest(splitWords("inspect other")), func(protocol.Reply) {})
		}
		waitForReply := f.sendShared(f.parseRequest(splitWords("extend missing mine repair")))
		f.run("continue")
		require.Equal(f.t, "vote", waitForReply().Vote, quorum.Refused)
	})
}

// An Expire releases a lock but leaves a placeholder that blocks the key until MinHold ends. The 200 ms spent in the
// queue are deducted from the placeholder's TTL, on a copy of the shared request.
func TestStallLeavesASharedExpireUnchanged(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNode("stall=1s")
		f.pauseWithBatchInFlight()
		expire := protocol.Expire{Key: "k", Value: "mine", RepeatFor: time.Minute, Placeholder: "kept", PlaceholderTTL: time.Second}
		req := expire.Request()
		req.StallTimeout = &protocol.StallTimeout{Limit: time.Second}
		waitForReply := f.sendShared(req)
		f.run("sleep 200ms")
		f.run("continue")
		require.Equal(f.t, "vote", waitForReply().Vote, quorum.Granted)
		f.run("life k -> left=800ms")
	})
}

// Time spent waiting is deducted from the TTL of the placeholder, which blocks a released key until MinHold ends. A
// call may wait in the queue, and again for a handshake. Counting the first wait twice would end a MinHold early.
func TestStallIsDiscountedOnce(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		req := protocol.Expire{PlaceholderTTL: time.Minute}.Request()
		c := &call{req: &req, queuedAt: time.Now()}
		for range 2 {
			time.Sleep(time.Second)
			c.discountStall(f.options.Timeout)
		}
		require.Equal(f.t, "placeholder's TTL", protocol.ExpireOf(c.req).PlaceholderTTL, 58*time.Second)
		require.Equal(f.t, "time until its end", time.Until(c.asAttempt().PlaceholderEnd), 58*time.Second)
	})
}

// A flush must deliver a queued release whose round is already decided, without modifying the shared request.
func TestFlushLeavesASharedReleaseUnchanged(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.pauseWithBatchInFlight()
		waitForReply := f.sendShared(f.parseRequest(splitWords("release k mine decided")))
		f.beginFlush()
		f.run("continue")
		require.Equal(f.t, "vote", waitForReply().Vote, quorum.Granted)
	})
}

// R7: the first call may wait for a second, so the timer is set far ahead. An ordinary call behind it must still time
// out after one node timeout.
func TestCallQueuedBehindLongerDeadlineKeepsItsNodeTimeout(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNode("stall=2s")
		f.pauseWithBatchInFlight()
		withStallTimeout := f.parseRequest(splitWords("inspect k"))
		withStallTimeout.StallTimeout = &protocol.StallTimeout{Limit: time.Second}
		f.Send(withStallTimeout, func(protocol.Reply) {})
		f.run("sleep 110ms")
		began := time.Now()
		f.sendShared(f.parseRequest(splitWords("inspect k")))()
		require.Equal(f.t, "waited", time.Since(began), nodeTimeout)
		f.run("continue")
	})
}
