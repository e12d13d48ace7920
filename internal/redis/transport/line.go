package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
)

// line implements [upstream.Line].
type line struct{ n *Node }

func (l line) Send(req protocol.Request, onReply func(protocol.Reply)) { l.n.Send(req, onReply) }

func (l line) SubmitLocked(req protocol.Request)  { l.n.submitInternalLocked(req) }
func (l line) RecordCheckLocked(abstention error) { l.n.status.RecordCheck(abstention) }
func (l line) AfterUnlockLocked(callback func())  { l.n.callbacks.add(callback) }
func (l line) UnlockAndRunCallbacks()             { l.n.unlockAndRunCallbacks() }

func (l line) ConnLocked() *upstream.Conn {
	if win := l.n.window; win.conn != nil && !win.mustReconnect {
		return win.conn.Conn
	}
	return nil
}

func (l line) ReconnectLocked(how upstream.Reconnect) {
	switch win := l.n.window; {
	case how == upstream.NewHandshake:
		win.mustReconnect = true
	case how == upstream.NewSocket:
		win.discardConn()
	case win.conn != nil:
		win.discardConn()
		if win.isEmpty() {
			win.closeConn()
		}
	}
}

func (l line) OutageLocked() time.Duration { return l.n.breaker.Outage(time.Now()) }
