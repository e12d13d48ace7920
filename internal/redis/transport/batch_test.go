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

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/peers"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Who sends a batch, and what its worker does when the batch no longer counts.

func TestCallerDoesItsOwnRoundTripOnlyOnAnIdleNodeWithAConnection(t *testing.T) {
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
		{"", []string{"release k mine"}, false}, // The reply costs the node its connection.
		{"", []string{"extend k mine", "stuck 99", "& extend k mine"}, false},
	} {
		faked(t, "client=duplex "+c.settings, func(f *fake) {
			f.master.delay("fence", roundTrip)
			f.master.answer("release", errWrongPassword)
			for _, line := range c.lines {
				f.do(line)
			}
			req := f.request(split("fence k mine"))
			protocol.AllowDirectSend(&req)
			f.Send(req, nil)
			f.t.Log(c.lines)
			require.Equal(f.t, "the caller has waited", time.Since(f.began) > 0, c.isDirect)
		})
	}
}

func TestCallerDoesNotWaitForAHandshakeWhenTheAddressHasMoved(t *testing.T) {
	t.Parallel()
	faked(t, "client=duplex peer", func(f *fake) {
		f.do("extend k mine -> granted")
		second := newFakeServer("second")
		second.delay("info stats", exact/2)
		f.leadTo(second)
		// When another node claims its server, the node checks whether its own address has moved.
		_, err := f.list.Bind("first", &peers.Member{})
		require.Equal(f.t, "the claim is rejected as a duplicate", errors.Is(err, nodeerror.ErrDuplicate), true)
		synctest.Wait()
		req := f.request(split("extend k mine"))
		protocol.AllowDirectSend(&req)
		f.Send(req, nil)
		require.Equal(f.t, "the wait of the caller", time.Since(f.began), 0)
	})
}

// Without a stall timeout the deadline of the socket is early enough, and an interrupt could hit the next batch.
func TestCloseInterruptsOnlyAHandshakeThatWaitsOutAStall(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings, slow string
		interrupts     int
	}{{"stall=4s", "info server", 1}, {"", "info server", 0}, {"stall=4s", "nothing", 0}} {
		faked(t, "client=able "+c.settings, func(f *fake) {
			f.master.delay(c.slow, forever)
			f.do("& extend k mine")
			f.do("close")
			f.wantCount("interrupt", c.interrupts)
		})
	}
}

func TestLateRepliesOfAnAbandonedBatchChangeNothing(t *testing.T) {
	t.Parallel()
	faked(t, "sentinel nodeadlines", func(f *fake) {
		f.master.delay("info server", exact*3/2)
		f.do("2x extend k mine -> unknown timeout unsent after=100ms") // The first handshake is answered during the second.
		f.do("sleep 1s")
	})
	faked(t, "nodeadlines", func(f *fake) {
		f.connected()
		f.master.answer("acquire", errNoScript, errNoPermission)
		f.master.delay("acquire", exact/2)
		f.do("+ acquire a mine -> unknown timeout")
		f.do("& acquire b theirs -> unknown timeout")
		f.master.delay("acquire", 2*exact)
		f.do("sleep 1s")
		f.do("await")
		f.wantCount("acquire", 2) // The late refusal of their shared command does not have each sent by itself.
	})
	faked(t, "sentinel nodeadlines", func(f *fake) {
		f.connected()
		f.master.answer("acquire", io.EOF)
		f.master.delay("info server", 2*exact)
		f.do("acquire k mine -> unknown timeout")
		f.do("sleep 1s")
		f.wantCount("acquire", 1)
	})
}

func TestForcedUnlockIsNotRepeatedOnANewConnection(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.connected()
		f.master.answer("force", io.EOF)
		f.do(`force k -> unknown error "not safe to retry"`)
		f.wantCount("force", 1)
	})
}

// A pool may return the time-out of an earlier dial at once.
func TestHandshakeThatTimesOutAtOnceIsNotTriedAgain(t *testing.T) {
	t.Parallel()
	for delay, connects := range map[time.Duration]int{exact - 1: 1, exact: 2} {
		faked(t, "sentinel stall=4s", func(f *fake) {
			f.master.answer("info server", os.ErrDeadlineExceeded, "run_id:first")
			f.master.delay("info server", delay)
			f.do("extend k mine -> unknown timeout unsent?")
			f.do("sleep 1s")
			f.wantCount("connect", connects)
		})
	}
}

func TestClosedClientStillCarriesTheReleasesOfABatch(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.connected()
		f.clientIsClosed.Store(true)
		f.do(`+ acquire a mine -> unknown config permanent unsent "client was closed"`)
		f.do(`+ extend b held -> unknown config permanent unsent "client was closed"`)
		f.do("release c old -> granted")
		f.do("state -> up")
	})
}

func TestWriteOfAHandshakeIsNotThatOfARelease(t *testing.T) {
	t.Parallel()
	faked(t, "client=able sentinel", func(f *fake) {
		f.master.delay("info server", 30*time.Millisecond)
		f.master.delay("release", 50*time.Millisecond)
		f.do("& release k mine -> granted")
		f.do("written mine -> after=30ms")
		f.do("await")
	})
}

func TestNodeWithOnlyQueuedCallsIsBusy(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.do("extend k mine -> granted")
		f.do("stuck 99")
		f.do("& extend k mine -> unknown timeout unsent")
		require.Equal(f.t, "it is busy for", time.Until(f.BusyUntil()), exact)
		require.Equal(f.t, "it has work", f.snapshot().hasWork, true)
		f.do("await")
	})
}

// A request and its handler are parts of a lock, and each would keep all of that in memory.
func TestAnsweredCallsBecomeGarbage(t *testing.T) {
	t.Parallel()
	type lock struct {
		req   protocol.Request
		reply protocol.Reply
	}
	faked(t, "", func(f *fake) {
		var locks []weak.Pointer[lock]
		send := func(line string) {
			l := &lock{req: f.request(split(line))}
			protocol.EnsurePrepared(&l.req)
			f.SendShared(&l.req, time.Now(), replyFunc(func(reply protocol.Reply) { l.reply = reply }), 0)
			locks = append(locks, weak.Make(l))
		}
		f.master.delay("slow", time.Millisecond)
		f.do("& fence slow mine")
		for _, line := range []string{"acquire a 1", "acquire b 2", "release c 3", "extend d 4", "acquire e 5", "release e 5", "fence f 6"} {
			send(line)
		}
		f.Send(f.request(split("fence last mine")), nil) // The encoder may keep what it has encoded last.
		f.do("sleep 2ms")
		runtime.GC()
		for i, pointer := range locks {
			if pointer.Value() != nil {
				f.t.Errorf("the lock of call %d is still in memory", i)
			}
		}
	})
}

// R6: the batch that lacks its script absorbs the later one, and so learns that their connection has broken.
func TestBatchesAreRepeatedTogetherIfALaterOneFindsTheConnectionBroken(t *testing.T) {
	t.Parallel()
	faked(t, "client=duplex sentinel", func(f *fake) {
		f.master.delay("k", 10*time.Millisecond)
		f.do("extend k mine -> granted")
		f.forget()
		f.master.answer("acquire", errNoScript, int64(1))
		f.master.answer("extend", io.EOF, int64(1))
		f.do("& acquire k mine -> granted")
		f.do("sleep 1ms")
		f.do("extend other theirs -> granted after=19ms")
		f.do("await")
		f.wantTimes("connect", "20ms")
	})
}

func TestKeyThatFailsASharedCommandFailsOnlyItsOwnRequest(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.master.answer("acquire", errNoPermission, errNoPermission, int64(1))
		f.do(`+ acquire forbidden mine -> unknown error permanent "NOPERM"`)
		f.do("acquire allowed theirs -> granted")
	})
}
