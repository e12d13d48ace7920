package transport

import (
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// In a direct send, the caller's goroutine does the job of a worker for one request. That saves two goroutine wakeups,
// which make up a quarter of the latency to a nearby server. If the reply takes longer than driver.DirectWait, another
// goroutine continues to wait for it on the same connection, so that the caller can notice a cancellation (R7).

// connForDirectSendLocked returns the connection on which a caller can send a request immediately, or nil.
func (n *Node) connForDirectSendLocked() driver.DirectConn {
	isIdle := !n.isSendingLocked() && len(n.workers.idle) > 0 && n.queues.isEmpty()
	hasConcurrentCallers := n.workers.lastBatchLength > 1 // Concurrent callers gain more from batches.
	if !isIdle || hasConcurrentCallers {
		return nil
	}
	conn := n.window.conn
	if conn == nil || n.window.mustReconnect || !conn.RunsEverything() {
		return nil
	}
	if conn.roundTrips.shortest >= driver.DirectWait {
		return nil
	}
	return conn.Direct()
}

// sendDirectly sends a call, and delivers its reply if that arrives promptly. The caller must hold n.mu, which
// sendDirectly releases.
func (n *Node) sendDirectly(conn driver.DirectConn, c *call) {
	w := n.takeIdleWorkerLocked()
	n.workers.oneIsStarting = true
	n.submitLocked(c)
	w.takeBatchLocked()
	w.enterWindowLocked()
	n.mu.Unlock()

	finish := w.sendFirstPassDirectly(conn)
	if finish == nil {
		w.deliverPromptReply()
		return
	}
	go func() {
		connErr := finish()
		w.completeBatch(connErr)
		w.endDirectSend()
	}()
}

// sendFirstPassDirectly is sendFirstPass within driver.DirectWait. It returns nil if the batch needs no further I/O.
// Otherwise finish waits for the end of the pass, and returns the error of the connection.
func (w *worker) sendFirstPassDirectly(conn driver.DirectConn) (finish func() error) {
	_ = w.prepareFirstPass() // Only connecting can fail, and the window has a connection.
	if len(w.sent) == 0 {
		return nil
	}
	commands, results := w.pipeline.Encode(w.sent, w.pipeline.FirstEncoding())
	ctx := driver.WithPassiveDeadline(w.node.deadlineOnlyCtx, w.takenAt.Add(w.replyTimeout))
	finishExchange := conn.ExchangeDirectly(ctx, commands, results, w.onWritten)
	if finishExchange != nil {
		return func() error {
			err := finishExchange()
			return w.finishPass(w.sent, w.takenAt, err)
		}
	}
	connErr := w.finishPass(w.sent, w.takenAt, nil)
	if w.hasOpenRequests(connErr) {
		// The pass is over, but the caller must not wait for another pass or a new connection.
		return func() error { return connErr }
	}
	return nil
}

// deliverPromptReply ends a direct send that needs no further I/O. The caller runs only the callback for its own reply.
// Any other callback may reach the application's observer. If the observer called Close on the caller's goroutine, Close
// would wait for the caller to release its key.
func (w *worker) deliverPromptReply() {
	deliveries := w.collectCallbacks(nil)
	if len(deliveries) > 1 {
		go w.runCallbacksAndEndDirectSend(deliveries)
		return
	}
	w.runCallbacksAndEndDirectSend(deliveries)
}

func (w *worker) runCallbacksAndEndDirectSend(deliveries []replyCallback) {
	defer w.endDirectSend() // The caller may recover from a panic in its callback.
	w.runCallbacks(deliveries)
}

// endDirectSend gives the worker back to its own goroutine, which is woken only if calls are queued, or to end.
func (w *worker) endDirectSend() {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if goesOn := w.leaveWindowLocked(); !goesOn {
		return
	}
	if !n.queues.isEmpty() {
		w.wake <- struct{}{}
	} else {
		w.declineBatchLocked()
	}
}
