package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Calls that must fare no worse in a window than they would one batch at a time.

// R7: NOSCRIPT is an answer, so the wait for the later batch must not count as silence.
func TestUnknownScriptRestartsTheNodeTimeoutBeforeLaterBatchesEnd(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("SCRIPT FLUSH")
		s.do("load release inspect")
		s.do("delay 30ms")
		s.do("release k warm -> refused")
		s.do("& acquire k mine -> granted")
		s.do("sleep 50ms")
		s.do("inspect other -> refused")
		s.do("await")
	})
}

func TestUnlockWaitsForItsWriteWhileAnsweredBatchesAreDelivered(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("acquire k mine -> granted")
		s.Send(s.request(split("inspect k")), func(protocol.Reply) { time.Sleep(2 * time.Millisecond) })
		s.do("sleep 0ms")
		s.do("& inspect other")
		s.do("sleep 41ms")
		s.wire.writes.drain()
		s.do("unlock k mine")
		s.do("wire release -> 0s")
	})
}

// Waiting for the pause would let a distant node, which no majority needs, delay every Unlock.
func TestUnlockDoesNotWaitForThePauseBetweenBatches(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("4x + inspect other")
		s.do("& inspect other")
		s.do("unlock k mine -> after=0")
	})
}

func TestResumeThatLacksItsScriptStaysBeforeTheReleaseOfItsOldValue(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("acquire k first -> granted")
		s.do("resume k second old=first -> granted")
		s.do("SCRIPT FLUSH")
		s.do("load release")
		s.do("& resume k third old=second -> granted")
		s.do("release k second")
		s.do("await")
		s.do("GET k -> third")
	})
}

// A forced unlock is not repeated, so its batch has no round trip on the new connection.
func TestBatchWithoutARoundTripLeavesThePaceAlone(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("& force k")
		s.do("reset")
		s.do("await")
		s.do("3x inspect k")
		s.do("& inspect k")
		s.do("inspect k -> refused after=40ms")
	})
}

// The connection is closed before either batch reaches the server.
func TestForcedUnlockBehindABatchThatFindsItsConnectionBroken(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("acquire k mine -> granted")
		s.do("& inspect other")
		s.do("& force k -> granted")
		s.do("reset")
		s.do("await")
	})
}
