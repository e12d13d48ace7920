package transport

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/redis/transport/pipeline"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
)

// window is one connection, with the batches that are in flight on it. Each batch has a worker of its own. A window
// of one batch is the plain case, and pace.go says when it takes more.
//
// Three rules give several batches the effect of one long batch (R5, R6):
//
//  1. Batches are written in order. The next is taken from the queues only when the last has been written.
//  2. Replies are delivered in order. Each worker waits until it is the first of the window.
//  3. Before anything is sent again, the first batch absorbs all later ones. Otherwise an acquire that is sent again
//     could run after its release, which a later batch has carried.
//
// Within one batch, a later request may run before the second attempt of an earlier one, and all share the fate of the
// connection. The few requests that this could harm get the window to themselves; see call.travelsAlone.
//
// If the oldest batch times out, the whole window is abandoned. Another takes over on a new connection, and late
// results are ignored. Node.mu guards a window.
type window struct {
	// ctx ends when the window is abandoned or the Node is closed.
	ctx    context.Context
	cancel context.CancelFunc
	// conn is nil if the next batch has to connect first.
	conn *batchConn
	// mustReconnect says that the next batch needs a new handshake, because the server of conn has changed.
	mustReconnect bool
	// connIsUnusable says that the client must not reuse conn, which leads to the wrong server or has lost its login.
	connIsUnusable bool
	// workers are those with a batch, the oldest first.
	workers []*worker
}

// batchConn is a connection with the state that its batches share: the cached scripts and the measured latency.
type batchConn struct {
	*upstream.Conn
	loadedScripts pipeline.LoadedScripts
	// roundTrips is guarded by Node.mu.
	roundTrips roundTripTimes
}

// maxAbandonedWindows limits the windows whose workers hang in the client library. While more of them hang,
// nothing is sent.
const maxAbandonedWindows = 3

// batchStage says how far a batch has come. A batch goes through the stages in this order, and may skip some.
type batchStage int

const (
	// stageConnecting is that of a batch that has yet to get a connection for its first copy.
	stageConnecting batchStage = iota
	// stageWriting lasts until the client library reports the write, which not every library does.
	stageWriting
	stageAwaitingResults
	// stageAwaitingTurn is that of a batch whose pipeline has ended, while earlier batches are not delivered yet. A
	// batch that entered an empty window skips it.
	stageAwaitingTurn
	// stageResending is that of a batch that absorbs the later ones, and is then completed by further pipelines.
	stageResending
	// stageDelivering is that of a batch whose calls are answered. Its worker runs their callbacks.
	stageDelivering
)

func newWindow(nodeCtx context.Context) *window {
	win := new(window)
	win.ctx, win.cancel = context.WithCancel(nodeCtx)
	return win
}

func (win *window) isEmpty() bool { return len(win.workers) == 0 }

// first returns the worker of the oldest batch. The window must not be empty.
func (win *window) first() *worker { return win.workers[0] }

// last returns the worker of the newest batch. The window must not be empty.
func (win *window) last() *worker { return win.workers[len(win.workers)-1] }

// calls yields the calls in flight, in the order in which they are sent.
func (win *window) calls(yield func(*call) bool) {
	for _, w := range win.workers {
		for _, c := range w.batch {
			if !yield(c) {
				return
			}
		}
	}
}

// oldestUnanswered returns the worker of the oldest batch that waits for the server, or nil.
func (win *window) oldestUnanswered() *worker {
	for _, w := range win.workers {
		if w.awaitsServer() {
			return w
		}
	}
	return nil
}

// awaitsServer reports whether the worker has calls for which it needs the server. It has none while it delivers replies.
func (w *worker) awaitsServer() bool { return len(w.batch) > 0 && w.stage != stageAwaitingTurn }

// discardConn has the next batch use a connection that is certainly another than the present one.
func (win *window) discardConn() {
	win.mustReconnect = true
	win.connIsUnusable = true
}

// detachConn takes the connection out of the window, and returns the function that closes it.
func (win *window) detachConn() (closeConn func()) {
	conn := win.conn
	reusable := !win.connIsUnusable
	win.conn = nil
	win.mustReconnect = false
	win.connIsUnusable = false
	return func() {
		if conn != nil {
			conn.Close(reusable)
		}
	}
}

// closeConn closes the connection of the window, on which no pipeline may be under way.
func (win *window) closeConn() {
	closeConn := win.detachConn()
	closeConn()
}

// adoptConnLocked keeps a connection for the next batch. It closes the connection if the Node has no use for it.
func (n *Node) adoptConnLocked(conn *upstream.Conn) {
	if n.window.conn == nil && n.window.isEmpty() && !n.closed {
		n.window.conn = &batchConn{Conn: conn}
	} else {
		conn.Close(true)
	}
}

// isSendingLocked reports whether any worker has a batch, or is about to take one.
func (n *Node) isSendingLocked() bool { return n.workers.oneIsStarting || !n.window.isEmpty() }

// abandonWindowLocked gives up the batches in flight, and returns their calls. Each worker leaves when the client library
// returns, and the last one closes the connection.
func (n *Node) abandonWindowLocked() []*call {
	win := n.window
	if win.isEmpty() {
		return nil
	}
	if first := win.first(); first.stage == stageConnecting {
		// The worker sends nothing on its new connection, so no key of this batch can be left behind.
		for _, c := range first.batch {
			c.sent = false
		}
	}
	win.cancel()
	n.window = newWindow(n.ctx)
	n.abandonedWindows++
	n.windowChanged.Broadcast()
	n.signalWriteProgressLocked()
	return slices.Collect(win.calls)
}

// isActiveLocked reports whether the worker's batch still counts. It does not once its window is abandoned, or an
// earlier batch has absorbed it.
func (w *worker) isActiveLocked() bool { return w.window == w.node.window }

// awaitTurn waits until all earlier batches have been delivered. It returns false if the batch no longer counts.
// connErr is the error of its pipeline.
func (w *worker) awaitTurn(connErr error) (active bool) {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	w.stage = stageAwaitingTurn
	w.firstPassErr = connErr
	n.windowChanged.Broadcast()
	for w.isActiveLocked() && w.window.first() != w {
		n.windowChanged.Wait()
	}
	return w.isActiveLocked()
}

// absorbLaterBatches waits until the pipelines of the later batches have ended, and appends those to the worker's batch,
// with their results. No further batch leaves until this one is answered. ownErr is the error of the worker's pipeline,
// and connErr the first error of all.
func (w *worker) absorbLaterBatches(ownErr error) (active bool, connErr error) {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if !w.isActiveLocked() {
		return false, ownErr
	}
	connErr = ownErr
	if ownErr == nil {
		n.deadlines.restart(time.Now())
	}
	w.stage = stageResending
	n.armTimeoutIfAnyLocked()
	for w.isActiveLocked() && w.window.last() != w {
		next := w.window.workers[1]
		if next.stage != stageAwaitingTurn {
			n.windowChanged.Wait()
			continue
		}
		if next.firstPassErr == nil {
			n.deadlines.restart(time.Now())
		} else if connErr == nil {
			connErr = next.firstPassErr
		}
		w.batch = append(w.batch, next.batch...)
		w.sent = append(w.sent, next.sent...)
		w.isWritten = w.isWritten && next.isWritten
		w.newestQueuedAt = latest(w.newestQueuedAt, next.newestQueuedAt)
		w.longestRoundTrip = max(w.longestRoundTrip, next.longestRoundTrip)
		next.removeFromWindowLocked()
	}
	return w.isActiveLocked(), connErr
}

// removeFromWindowLocked takes the worker out of its window. If it was the first, the next one gets its turn.
func (w *worker) removeFromWindowLocked() {
	win := w.window
	position := slices.Index(win.workers, w)
	win.workers = slices.Delete(win.workers, position, position+1)
	w.window = nil
	w.node.windowChanged.Broadcast()
}
