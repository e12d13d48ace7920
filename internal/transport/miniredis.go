package transport

// miniredis is a test double on which the restart guard cannot work, so a Node leaves the guard out there. That is decided
// for each connection. Other nodes thus keep their guard, and so does a real server that takes over the address.

import (
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

// hasGuard reports whether the restart guard applies to the server.
func (c *identifiedConn) hasGuard() bool { return c.node.options.Guard && !c.isMiniredis }

// recordWhetherMiniredis takes what a handshake has found, and tells the user if the guard is left out.
func (n *Node) recordWhetherMiniredis(conn *identifiedConn, isMiniredis bool) {
	conn.isMiniredis = isMiniredis
	n.lastServerWasMiniredis.Store(isMiniredis)
	if isMiniredis && n.options.Guard && n.options.OnMiniredis != nil {
		n.options.OnMiniredis(n.Addr())
	}
}

// checkMiniredisCanRun returns an error if the server is miniredis, and the request asks about its restart guard. The
// other requests of the guard only follow an answer to one of these.
func (c *identifiedConn) checkMiniredisCanRun(req *protocol.Request) error {
	asksAboutGuard := req.Op == protocol.OpWatch || req.Op == protocol.OpMark || req.Op == protocol.OpSurvey
	if c.isMiniredis && asksAboutGuard {
		return nodeerror.ErrMiniredis
	}
	return nil
}
