package transport

import (
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// minHedgeInterval keeps a short node timeout from causing many handshakes.
const minHedgeInterval = 500 * time.Millisecond

// ReconnectNow begins a further handshake if the Node has no connection or a silent one, whatever that costs the server.
// The caller is about to lose a lock, and the address may lead to a successor by now without any sign of that, as behind
// a proxy. Calls that follow within minHedgeInterval do nothing.
func (n *Node) ReconnectNow() {
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	now := time.Now()
	needsConn := n.breaker.IsOpen() || n.deadlines.isBatchSilent(n.window, now)
	if n.closed || !needsConn || now.Sub(n.reconnectedNowAt) < minHedgeInterval {
		return
	}
	n.reconnectedNowAt = now
	if client, ok := n.client.(driver.HandshakeLimiter); ok {
		client.AllowRepeatedHandshake()
	}
	if n.server.HedgeNow() {
		return // A worker or a probe was waiting for its handshake.
	}
	if n.breaker.IsOpen() {
		// If the timer cannot be stopped, a probe is just beginning or ending.
		if n.probeTimer.Stop() {
			n.probeTimer.Reset(0)
		}
	} else if n.deadlines.waitsOutStalls() {
		n.leaveSilentConnLocked(now)
	}
}

// leaveSilentConnLocked has the batches in flight repeated on a new connection now (R6). If the client cannot be
// interrupted, they fail instead, and the next one makes that connection.
func (n *Node) leaveSilentConnLocked(now time.Time) {
	if client, ok := n.client.(driver.Interrupter); ok {
		client.Interrupt()
		return
	}
	n.giveUpWindowLocked(now)
	n.startWorkerLocked()
}
