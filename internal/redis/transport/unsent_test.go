package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R5: Reply.Sent must tell the caller whether an acquire that timed out during a stall may leave a key on the server.
func TestAcquireAbandonedDuringStallReportsWhetherItWasSent(t *testing.T) {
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
			runSimulated(t, func(f *nodeFixture) {
				f = f.newNode("stall=1s")
				if c.isConnected {
					f.run("acquire warm mine -> granted")
				}
				f.run("pause")
				acquire := f.parseRequest(splitWords("acquire k mine"))
				acquire.StallTimeout = &protocol.StallTimeout{Limit: 500 * time.Millisecond}
				decided := make(chan struct{})
				acquire.Decided = decided
				replies := make(chan protocol.Reply, 1)
				f.Send(acquire, func(reply protocol.Reply) { replies <- reply })
				f.run("sleep 200ms")
				if c.isDecided {
					close(decided)
				}
				require.Equal(f.t, "sent", (<-replies).Sent, c.wantSent)
				f.run("continue")
				f.run("sleep 1ms")
				require.Equal(f.t, "the key exists", f.appClient.Exists(f.t.Context(), "k").Val() == 1, c.wantSent)
				f.run("acquire k2 mine -> granted")
			})
		})
	}
}
