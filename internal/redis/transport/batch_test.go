package transport

import (
	"errors"
	"io"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover which goroutine sends a batch, and how a worker handles a batch that fails or is abandoned.

// In a direct send, the caller performs the round trip instead of a worker, so simulated time passes during Send. Each
// row's lines set up the state of the node.
func TestDirectSendRequiresIdleConnectedNode(t *testing.T) {
	t.Parallel()
	const roundTrip = time.Millisecond
	for _, c := range []struct {
		settings string
		lines    []string
		isDirect bool
	}{
		{"", []string{"extend k mine"}, true},
		{"", []string{"check"}, false},
		{"cluster", []string{"extend k mine"}, false},
		{"", []string{"+ extend k mine", "extend k mine"}, false},
		{"", []string{"extend k mine", "& fence k mine"}, false},
		{"", []string{"release k mine"}, false}, // The WRONGPASS reply closes the connection.
		{"", []string{"extend k mine", "stuck 99", "& extend k mine"}, false},
	} {
		runWithFakes(t, "client=duplex "+c.settings, func(f *fakeFixture) {
			f.master.delayReplies("fence", roundTrip)
			f.master.stubReplies("release", errWrongPassword)
			for _, line := range c.lines {
				f.run(line)
			}
			req := f.parseRequest(splitWords("fence k mine"))
			req.AllowsDirectSend = true
			f.Send(req, func(protocol.Reply) {})
			f.t.Log(c.lines)
			require.Equal(f.t, "the caller has waited", time.Since(f.startTime) > 0, c.isDirect)
		})
	}
}

func TestCallerDoesNotWaitForAHandshakeWhenTheAddressHasMoved(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "client=duplex peer", func(f *fakeFixture) {
		f.run("extend k mine -> granted")
		second := newFakeServer("second")
		second.delayReplies("info stats", nodeTimeout/2)
		f.routeTo(second)
		// When another node claims its server, the node checks whether its own address has moved.
		_, err := f.peerGroup.Bind("first", &peers.Member{})
		require.Equal(f.t, "the claim is rejected as a duplicate", errors.Is(err, nodeerror.ErrDuplicate), true)
		synctest.Wait()
		req := f.parseRequest(splitWords("extend k mine"))
		req.AllowsDirectSend = true
		f.Send(req, func(protocol.Reply) {})
		require.Equal(f.t, "the wait of the caller", time.Since(f.startTime), 0)
	})
}

// Without a stall timeout the deadline of the socket is early enough, and an interrupt could hit the next batch.
func TestCloseInterruptsHandshakeOnlyWithStallTimeout(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings, hungCommand string
		interrupts            int
	}{{"stall=4s", "info server", 1}, {"", "info server", 0}, {"stall=4s", "nothing", 0}} {
		runWithFakes(t, "client=extended "+c.settings, func(f *fakeFixture) {
			f.master.delayReplies(c.hungCommand, forever)
			f.run("& extend k mine")
			f.run("close")
			f.requireEventCount("interrupt", c.interrupts)
		})
	}
}

func TestLateRepliesOfAnAbandonedBatchChangeNothing(t *testing.T) {
	t.Parallel()
	// The reply to the first handshake arrives during the second handshake.
	runWithFakes(t, "sentinel nodeadlines", func(f *fakeFixture) {
		f.master.delayReplies("info server", nodeTimeout*3/2)
		f.run("2x extend k mine -> unknown timeout unsent after=100ms")
		f.run("sleep 1s")
	})
	runWithFakes(t, "nodeadlines", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.master.stubReplies("acquire", errNoScript, errNoPermission)
		f.master.delayReplies("acquire", nodeTimeout/2)
		f.run("+ acquire a mine -> unknown timeout")
		f.run("& acquire b theirs -> unknown timeout")
		f.master.delayReplies("acquire", 2*nodeTimeout)
		f.run("sleep 1s")
		f.run("await")
		f.requireEventCount("acquire", 2) // The late error of the shared command does not cause individual retries.
	})
	// The handshake for a retry completes after the timeout, so the acquire is not sent again.
	runWithFakes(t, "sentinel nodeadlines", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.master.stubReplies("acquire", io.EOF)
		f.master.delayReplies("info server", 2*nodeTimeout)
		f.run("acquire k mine -> unknown timeout")
		f.run("sleep 1s")
		f.requireEventCount("acquire", 1)
	})
}

func TestForcedUnlockIsNotRepeatedOnANewConnection(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.master.stubReplies("force", io.EOF)
		f.run(`force k -> unknown error "not safe to retry"`)
		f.requireEventCount("force", 1)
	})
}

// A pool may immediately return the timeout error of an earlier dial. A handshake is therefore retried only if it has
// taken at least the node timeout.
func TestHandshakeThatTimesOutEarlyIsNotRetried(t *testing.T) {
	t.Parallel()
	for delay, connects := range map[time.Duration]int{nodeTimeout - 1: 1, nodeTimeout: 2} {
		runWithFakes(t, "sentinel stall=4s", func(f *fakeFixture) {
			f.master.stubReplies("info server", os.ErrDeadlineExceeded, "run_id:first")
			f.master.delayReplies("info server", delay)
			f.run("extend k mine -> unknown timeout unsent?")
			f.run("sleep 1s")
			f.requireEventCount("connect", connects)
		})
	}
}

func TestClosedClientStillSendsReleasesOfABatch(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.clientIsClosed.Store(true)
		f.run(`+ acquire a mine -> unknown config permanent unsent "client was closed"`)
		f.run(`+ extend b held -> unknown config permanent unsent "client was closed"`)
		f.run("release c old -> granted")
		f.run("state -> up")
	})
}

// AwaitReleaseWritten ("written") returns when the release is written after the 30 ms handshake. It does not wait for
// the reply.
func TestHandshakeWriteDoesNotCountAsReleaseWrite(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "client=extended sentinel", func(f *fakeFixture) {
		f.master.delayReplies("info server", 30*time.Millisecond)
		f.master.delayReplies("release", 50*time.Millisecond)
		f.run("& release k mine -> granted")
		f.run("written mine -> after=30ms")
		f.run("await")
	})
}

// "stuck 99" simulates so many hung workers that no new one starts, so the request stays queued.
func TestNodeWithOnlyQueuedCallsIsBusy(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.run("extend k mine -> granted")
		f.run("stuck 99")
		f.run("& extend k mine -> unknown timeout unsent")
		require.Equal(f.t, "time until BusyUntil", time.Until(f.BusyUntil()), nodeTimeout)
		require.Equal(f.t, "hasWork", f.snapshot().hasWork, true)
		f.run("await")
	})
}

// A request and its handler are embedded in a lock, so a leftover reference to either would keep the whole lock in
// memory.
func TestAnsweredCallsAreGarbageCollected(t *testing.T) {
	t.Parallel()
	type lock struct {
		req   protocol.Request
		reply protocol.Reply
	}
	runWithFakes(t, "", func(f *fakeFixture) {
		var locks []weak.Pointer[lock]
		send := func(line string) {
			l := &lock{req: f.parseRequest(splitWords(line))}
			protocol.EnsurePrepared(&l.req)
			f.SendShared(&l.req, time.Now(), replyFunc(func(reply protocol.Reply) { l.reply = reply }), 0)
			locks = append(locks, weak.Make(l))
		}
		f.master.delayReplies("slow", time.Millisecond)
		f.run("& fence slow mine")
		for _, line := range []string{"acquire a 1", "acquire b 2", "release c 3", "extend d 4", "acquire e 5", "release e 5", "fence f 6"} {
			send(line)
		}
		f.Send(f.parseRequest(splitWords("fence last mine")), func(protocol.Reply) {}) // The encoder may retain the last request.
		f.run("sleep 2ms")
		runtime.GC()
		for i, pointer := range locks {
			if pointer.Value() != nil {
				f.t.Errorf("the lock of call %d is still in memory", i)
			}
		}
	})
}

// R6: the first batch gets NOSCRIPT, and the second finds the connection broken. The first absorbs the second, and both
// are retried on one new connection.
func TestBatchesAreRepeatedTogetherIfALaterOneFindsTheConnectionBroken(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "client=duplex sentinel", func(f *fakeFixture) {
		f.master.delayReplies("k", 10*time.Millisecond)
		f.run("extend k mine -> granted")
		f.clearEvents()
		f.master.stubReplies("acquire", errNoScript, resultGranted)
		f.master.stubReplies("extend", io.EOF, resultGranted)
		f.run("& acquire k mine -> granted")
		f.run("sleep 1ms")
		f.run("extend other theirs -> granted after=19ms")
		f.run("await")
		f.requireEventTimes("connect", "20ms")
	})
}

// Two acquires share one command, which fails with NOPERM. They are then retried separately.
func TestKeyThatFailsASharedCommandFailsOnlyItsOwnRequest(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.stubReplies("acquire", errNoPermission, errNoPermission, resultGranted)
		f.run(`+ acquire forbidden mine -> unknown error permanent "NOPERM"`)
		f.run("acquire allowed theirs -> granted")
	})
}
