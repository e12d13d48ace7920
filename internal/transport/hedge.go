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
func (n *Node) connectWithHedges(ctx context.Context, waitingWorker *worker) (*identifiedConn, error) {
	results := make(chan connectResult)
	decided := make(chan struct{})
	defer close(decided)
	connect := func() {
		conn, err := n.connect(ctx, waitingWorker)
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
		}
	}
}

// prepareHedge reports whether a hedge may begin. With TLS, it may only if the address leads to another server by now,
// because the handshakes of many clients would keep a small server down.
func (n *Node) prepareHedge() bool {
	if !n.target.TLS {
		return true
	}
	client, ok := n.client.(driver.AnotherServerDialer)
	return ok && client.DialAnotherServer()
}
