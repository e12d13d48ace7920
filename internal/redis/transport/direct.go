package transport

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// In a direct send, the caller's goroutine stands in for that of the worker for one batch. That saves two wake-ups,
// which take a quarter of the time of a request to a nearby server. broadcast.Group.SendsDirectly says who asks for it.

// isReadyForDirectSendLocked reports whether a request could leave at once on an open connection. After a batch of
// several calls it returns false, because concurrent callers gain more from batches. So it does if the keys are
// on several servers, because only the worker checks that a request's keys are together.
func (n *Node) isReadyForDirectSendLocked() bool {
	if n.Placement() != keyspace.OneServer {
		return false
	}
	isIdle := !n.isSendingLocked() && len(n.workers.idle) > 0 && n.queues.isEmpty()
	return isIdle && n.workers.lastBatchLength <= 1 && n.window.conn != nil && !n.window.mustReconnect
}

// sendDirectly does the round trip of a call. If the server is silent, the socket's deadline ends it, or
// interruptClient. The caller must hold n.mu, which sendDirectly releases.
func (n *Node) sendDirectly(c *call) {
	w := n.takeIdleWorkerLocked()
	w.blocksCaller.Store(true)
	n.workers.oneIsStarting = true
	n.submitLocked(c)
	w.takeBatchLocked()
	w.enterWindowLocked()
	n.mu.Unlock()

	connErr := w.sendFirstPass()
	w.blocksCaller.Store(false)
	if !w.hasOpenRequests(connErr) {
		defer w.endDirectSend() // An observer may panic, and the caller may recover.
		w.completeBatch(connErr)
		return
	}
	// A new connection may take several node timeouts, which the caller must not wait for (R7).
	go func() {
		w.completeBatch(connErr)
		w.endDirectSend()
	}()
}

// interruptClient ends the client's wait for a reply. Without a stall timeout the socket's deadline does that in time.
func (n *Node) interruptClient() {
	if client, ok := n.client.(driver.Interrupter); ok && n.deadlines.waitsOutStalls() {
		client.Interrupt()
	}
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
