package transport

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

// A server stalls when it forks, runs a slow command or gets no CPU. With a stall timeout, the Node waits that out (R7):
//
//   - The batch in flight keeps its connection, since a new one would only add to the server's work. The circuit opens
//     when the batch has had no answer for the stall timeout.
//   - A call outlasts its node timeout only while its protocol.StallTimeout lasts. All other calls fail after the node
//     timeout, so a node that nobody needs delays nobody.
//   - A connection that a firewall has forgotten is silent too. So after three quarters of the stall timeout, the batch
//     is repeated on a new connection (R6). A release that the first copy has executed is then not confirmed.
//   - A lock that is about to expire cannot wait that long; see ReconnectNow.

// isSilence reports whether an error says that the server has not answered in time.
func isSilence(err error) bool {
	if err == nil {
		return false
	}
	explained, _ := nodeerror.Explain(err)
	return errors.Is(explained, nodeerror.ErrTimeout)
}

// recoverFromStallLocked acts on a batch whose answer took more than a node timeout. It repeats the pending releases at
// once, since the server may just have executed acquires that were given up (R5).
//
// The server may have been frozen, and replaced meanwhile. Its votes on this batch count, because their validity runs
// from when they were asked for. But after a long silence, further requests need a new handshake (R18). A shorter
// silence leaves no time for a failover, and the handshakes of many clients would only cause the next stall.
//
// silence is the longest round trip of the batch. The clock of the node timeout would hide a freeze: a further round trip
// restarts it, and so does a late timer.
func (n *Node) recoverFromStallLocked(silence time.Duration) {
	if !n.deadlines.waitsOutStalls() || silence <= n.options.Timeout {
		return
	}
	n.makeAllReleasesDueLocked()
	mayBeReplaced := n.server.MayFailOverLocked()
	if mayBeReplaced && silence >= n.deadlines.longSilence() {
		n.window.mustReconnect = true
		// A member of a cluster tells on the same socket whether it is still the master. Any other node needs a new
		// socket, because only a dial leads to the new master.
		n.window.connIsUnusable = n.window.connIsUnusable || !n.facts.IsHashSlot()
	}
}

// discountStall shortens the placeholder of a MinHold by the time for which its request has waited for a silent node.
// Otherwise the name would stay taken for that much longer. It may be called again, and takes no time off twice.
func (c *call) discountStall(nodeTimeout time.Duration) {
	if c.req.Op != protocol.OpExpire {
		return
	}
	waited := time.Since(c.queuedAt)
	if waited <= nodeTimeout {
		return
	}
	req := c.ownRequest()
	req.Live = max(req.Live+c.stallDiscount-waited, time.Millisecond)
	c.stallDiscount = waited
}
