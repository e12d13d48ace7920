package transport

import (
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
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
