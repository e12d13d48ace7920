package conformance

import (
	"context"
	"errors"
	"math"
	"net"
	"regexp"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// testReceipts checks that a grant with the receipt of another command is no vote, and ends its connection.
func testReceipts(s *subject) {
	s.vote(node.Acquire, "k", "mine", quorum.Granted)

	s.faultyDials.Store(s.dials.Load())
	r := s.vote(node.Acquire, "k", "mine", quorum.Granted)
	s.must(r.Repeated, r)

	s.faultyDials.Store(math.MaxInt32)
	r = s.vote(node.Acquire, "k", "mine", quorum.Unknown)
	s.must(errors.Is(r.Err, nodeerror.ErrStrayReply) && r.Sent && !r.Permanent, r)
}

var receiptOnWire = regexp.MustCompile(`\n-\d{15}\r`)

func (s *subject) dialChangingReceipts(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	number := s.dials.Add(1)
	return hookedConn{conn, func(p []byte) (int, error) {
		if number <= s.faultyDials.Load() {
			p = receiptOnWire.ReplaceAll(p, []byte("\n-300000000000000\r"))
		}
		return conn.Write(p)
	}}, err
}
