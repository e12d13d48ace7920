package transport

import (
	"crypto/tls"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover R7 on a server that stalls. See also testdata/stalls.txt.

// The other nodes decide the forced unlock during a slow handshake. It must not be sent afterwards, because the key may
// belong to the next holder by then.
func TestForcedUnlockIsWithdrawnWhileItWaitsForAConnection(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.run("SET k next")
		f = f.newNode("stall=1s")
		f.run("pause")
		decided := make(chan struct{})
		force := f.parseRequest(splitWords("force k"))
		force.Decided = decided
		f.Send(force, func(protocol.Reply) {})
		f.run("sleep 500ms")
		close(decided)
		f.run("continue")
		f.run("sleep 1ms")
		f.run("GET k -> next")
		f.run("acquire k2 mine -> granted")
	})
}

// R18: a master that stalled may have been replaced, so the node reconnects. It must do so even though the slow reply
// is NOSCRIPT and the retry is answered quickly.
func TestFreezeBeforeASecondRoundTripIsNoticed(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNode("stall=1s lag=2s")
		f.run("acquire k mine -> granted")
		f.run("SCRIPT FLUSH")
		f.run("pause")
		f.run("acquire k2 mine -> unknown timeout after=100ms")
		f.run("sleep 300ms")
		f.network.dials.drain()
		f.run("continue")
		f.run("acquire k3 mine -> granted")
		require.Equal(f.t, "dials", len(f.network.dials.drain()), 1)
	})
}

// pretendTLS makes a node treat its connections as encrypted, so that it does not hedge handshakes. The traffic stays
// unencrypted, because the custom Dialer is responsible for TLS.
func pretendTLS(o *redis.Options) { o.TLSConfig = new(tls.Config) }

// R18: if another server may have become the master ("lag="), the time limit of a handshake is not extended by the
// stall timeout, so the node dials again sooner.
func TestStalledHandshakeRestartsIfFailoverIsPossible(t *testing.T) {
	t.Parallel()
	for settings, wantDials := range map[string]int{"stall=2s": 1, "stall=2s lag=2s": 2} {
		runSimulated(t, func(f *nodeFixture) {
			f = f.newNode(settings, pretendTLS)
			f.run("pause")
			f.run("inspect k -> unknown timeout")
			f.run("sleep 1s")
			require.Equal(f.t, settings+": dials", len(f.network.dials.drain()), wantDials)
			f.run("continue")
		})
	}
}
