package transport

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
)

// minHedgeInterval keeps a short node timeout from causing many handshakes.
const minHedgeInterval = 500 * time.Millisecond

// connectResult is what one call of Node.connect has returned.
type connectResult struct {
	conn *identifiedConn
	err  error
}

// connectWithHedges is connect for a handshake that waits seconds for a silent server (R7). The caller must cancel ctx
// afterwards.
//
// The answer may never come, as when a proxy has lost its backend or a master is paused for its failover. Held locks
// would expire during that wait. So further handshakes, the hedges, begin beside the first, and the first result
// counts.
func (n *Node) connectWithHedges(ctx context.Context, waitingWindow *window) (*identifiedConn, error) {
	results := make(chan connectResult)
	decided := make(chan struct{})
	defer close(decided)
	connect := func() {
		conn, err := n.connect(ctx, waitingWindow)
		select {
		case results <- connectResult{conn: conn, err: err}:
		case <-decided:
			if conn != nil {
				conn.Close(false)
			}
		}
	}
	n.goroutines.Go(connect)
	hedgeIsDue := time.NewTicker(max(n.longSilence(), minHedgeInterval))
	defer hedgeIsDue.Stop()
	for {
		select {
		case result := <-results:
			return result.conn, result.err
		case <-hedgeIsDue.C:
			n.goroutines.Go(func() {
				if n.prepareHedge() {
					connect()
				}
			})
		case <-n.hedgeNow:
			n.goroutines.Go(connect)
		}
	}
}

// ReconnectNow begins a further handshake if the Node has no connection or a silent one, whatever that costs the server.
// The caller is about to lose a lock, and the address may lead to a successor by now without any sign of that, as behind
// a proxy. Calls that follow within minHedgeInterval do nothing.
func (n *Node) ReconnectNow() {
	n.mu.Lock()
	defer n.unlockAndRunCallbacks()
	now := time.Now()
	needsConn := n.breaker.isOpen || n.isBatchSilentLocked(now)
	if n.closed || !needsConn || now.Sub(n.reconnectedNowAt) < minHedgeInterval {
		return
	}
	n.reconnectedNowAt = now
	if client, ok := n.client.(driver.HandshakeLimiter); ok {
		client.AllowRepeatedHandshake()
	}
	select {
	case n.hedgeNow <- struct{}{}:
		return // A worker or a probe was waiting for its handshake.
	default:
	}
	if n.breaker.isOpen {
		// If the timer cannot be stopped, a probe is just beginning or ending.
		if n.probeTimer.Stop() {
			n.probeTimer.Reset(0)
		}
	} else if n.waitsOutStalls() {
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

// prepareHedge reports whether a hedge that is due may begin. With TLS, it may only if the address leads to another
// server by now, because the handshakes of many clients would keep a small server down.
func (n *Node) prepareHedge() bool {
	if !n.target.TLS {
		return true
	}
	client, ok := n.client.(driver.HandshakeLimiter)
	return ok && client.DialAnotherServer()
}
