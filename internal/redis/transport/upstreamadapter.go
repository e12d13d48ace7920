package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
)

// upstreamAdapter implements [upstream.Transport]. It has no state, and only keeps these methods out of Node's API.
type upstreamAdapter struct{ node *Node }

func (a upstreamAdapter) Send(req protocol.Request, onReply func(protocol.Reply)) {
	a.node.Send(req, onReply)
}

func (a upstreamAdapter) SubmitLocked(req protocol.Request) { a.node.submitInternalLocked(req) }
func (a upstreamAdapter) AfterUnlockLocked(callback func()) { a.node.callbacks.add(callback) }
func (a upstreamAdapter) UnlockAndRunCallbacks()            { a.node.unlockAndRunCallbacks() }

func (a upstreamAdapter) RecordCheckLocked(abstention error) {
	a.node.status.RecordCheck(abstention, time.Now())
}

func (a upstreamAdapter) ConnLocked() *upstream.Conn {
	if win := a.node.window; win.conn != nil && !win.mustReconnect {
		return win.conn.Conn
	}
	return nil
}

func (a upstreamAdapter) ReconnectLocked(how upstream.Reconnect) {
	win := a.node.window
	switch how {
	case upstream.NewHandshake:
		win.mustReconnect = true
	case upstream.NewSocket:
		win.discardConn()
	case upstream.LeaveOldServer:
		if win.conn == nil {
			return
		}
		win.discardConn()
		if win.isEmpty() {
			win.closeConn()
		}
	}
}

func (a upstreamAdapter) OutageLocked() time.Duration { return a.node.breaker.Outage(time.Now()) }
