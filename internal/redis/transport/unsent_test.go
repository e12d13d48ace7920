package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R5: the reply to an acquire that has waited out a stall tells whether its key may be left on the server.
func TestAcquireThatIsGivenUpInAStall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isConnected, isDecided bool
		wantSent               bool
	}{
		"during the handshake":           {wantSent: false},
		"on an open connection":          {isConnected: true, wantSent: true},
		"after the other nodes' verdict": {isDecided: true, wantSent: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(s *subject) {
				s = s.another("stall=1s")
				if c.isConnected {
					s.do("acquire warm mine -> granted")
				}
				s.do("pause")
				acquire := s.request(split("acquire k mine"))
				protocol.SetPatience(&acquire, &protocol.Patience{Limit: 500 * time.Millisecond})
				decided := make(chan struct{})
				acquire.Decided = decided
				replies := make(chan protocol.Reply, 1)
				s.Send(acquire, func(reply protocol.Reply) { replies <- reply })
				s.do("sleep 200ms")
				if c.isDecided {
					close(decided)
				}
				require.Equal(s.t, "sent", (<-replies).Sent, c.wantSent)
				s.do("continue")
				s.do("sleep 1ms")
				require.Equal(s.t, "the key exists", s.program.Exists(s.t.Context(), "k").Val() == 1, c.wantSent)
				s.do("acquire k2 mine -> granted")
			})
		})
	}
}
