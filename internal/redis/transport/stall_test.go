package transport

import (
	"crypto/tls"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R7: a server that stalls.

// By the end of the handshake, the key may be the next holder's.
func TestForcedUnlockIsWithdrawnWhileItWaitsForAConnection(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.do("SET k next")
		s = s.another("stall=1s")
		s.do("pause")
		decided := make(chan struct{})
		force := s.request(split("force k"))
		force.Decided = decided
		s.Send(force, func(protocol.Reply) {})
		s.do("sleep 500ms")
		close(decided)
		s.do("continue")
		s.do("sleep 1ms")
		s.do("GET k -> next")
		s.do("acquire k2 mine -> granted")
	})
}

// R18: the server lacks the script, so the answer that ends the freeze is followed by a quick one.
func TestFreezeBeforeASecondRoundTripIsNoticed(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.another("stall=1s lag=2s")
		s.do("acquire k mine -> granted")
		s.do("SCRIPT FLUSH")
		s.do("pause")
		s.do("acquire k2 mine -> unknown timeout after=100ms")
		s.do("sleep 300ms")
		s.wire.dials.drain()
		s.do("continue")
		s.do("acquire k3 mine -> granted")
		require.Equal(s.t, "dials", len(s.wire.dials.drain()), 1)
	})
}

// The batch still waits for its connection, so its write seems to be imminent.
func TestWrittenDoesNotWaitForANodeThatHangs(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.another("stall=1s")
		s.do("pause")
		s.do("release k first -> unknown timeout after=100ms")
		s.do("sleep 300ms")
		s.do("written first -> after=0")
		s.do("continue")
	})
}

// R5: the release has backed off during the stall, while the late grant would keep others out.
func TestLateGrantIsReleasedWhenAStallEnds(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.another("stall=3s")
		s.do("acquire warm mine -> granted")
		s.do("pause")
		s.do("acquire k late -> unknown timeout")
		s.do("release k late -> unknown timeout unsent")
		s.do("sleep 2s")
		s.do("continue")
		s.do("sleep 1ms")
		s.do("GET k -> nil")
	})
}

// claimTLS makes a node take its connections for encrypted, so that it begins no hedges. The Dialer is in charge of TLS,
// so the bytes stay plain.
func claimTLS(o *redis.Options) { o.TLSConfig = new(tls.Config) }

// R18: where another server may be the master by now, a handshake does not get the stall timeout on top.
func TestHandshakeIsBegunAgainIfTheMasterMayBeReplaced(t *testing.T) {
	t.Parallel()
	for settings, wantDials := range map[string]int{"stall=2s": 1, "stall=2s lag=2s": 2} {
		simulated(t, func(s *subject) {
			s = s.another(settings, claimTLS)
			s.do("pause")
			s.do("inspect k -> unknown timeout")
			s.do("sleep 1s")
			require.Equal(s.t, settings+": dials", len(s.wire.dials.drain()), wantDials)
			s.do("continue")
		})
	}
}
