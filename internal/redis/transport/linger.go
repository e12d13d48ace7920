package transport

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// updateLingerLocked decides how the connection ends if its batches stay unanswered (R5). It is reset, unless it carries
// a release and nothing that does harm when it arrives late. The kernel then delivers that release even after Close.
func (n *Node) updateLingerLocked() {
	conn := n.window.conn
	if conn == nil {
		return
	}
	// twemproxy keeps a socket until all its requests are answered, so repeated releases would use up its sockets. A Node
	// that is closed repeats none.
	mayLinger := n.closed || n.facts.Placement() == keyspace.OneServer
	conn.Linger(mayLinger && n.window.isWorthDeliveringLate())
}

func (win *window) isWorthDeliveringLate() bool {
	hasRelease := false
	for c := range win.calls {
		if c.takesOrExtends() || !wire.IsSafeToRepeat(c.req.Op) {
			return false
		}
		hasRelease = hasRelease || protocol.IsRelease(c.req.Op)
	}
	return hasRelease
}
