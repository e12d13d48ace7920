package conformance

import (
	"context"
	"errors"
	"math"
	"net"
	"regexp"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// testReceipts checks that a reply with the wrong receipt does not count as a vote, and makes the node drop the
// connection. A receipt is a number that a script echoes, so that the client can match the reply to its command.
func testReceipts(f *fixture) {
	f.requireVote(protocol.OpAcquire, "k", "mine", quorum.Granted)

	// Only existing connections corrupt receipts, so the retry on a new connection succeeds.
	f.faultyDials.Store(f.dials.Load())
	r := f.requireVote(protocol.OpAcquire, "k", "mine", quorum.Granted)
	f.requireTrue(r.Repeated, r)

	// All connections corrupt receipts, so the request fails.
	f.faultyDials.Store(math.MaxInt32)
	r = f.requireVote(protocol.OpAcquire, "k", "mine", quorum.Unknown)
	f.requireTrue(errors.Is(r.Err, nodeerror.ErrStrayReply) && r.Sent && !r.Permanent, r)
}

var receiptOnWire = regexp.MustCompile(`\n-\d{15}\r`)

func (f *fixture) dialCorruptingReceipts(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	number := f.dials.Add(1)
	return hookedConn{conn, func(p []byte) (int, error) {
		if number <= f.faultyDials.Load() {
			p = receiptOnWire.ReplaceAll(p, []byte("\n-300000000000000\r"))
		}
		return conn.Write(p)
	}}, err
}
