package transport

import (
	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/keyspace"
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
	isIdle := n.idleWorker != nil && !n.hasQueuedCallsLocked()
	return isIdle && len(n.idleWorker.batch) <= 1 && n.idleConn != nil && !n.address.connLeadsToOldServer
}

// sendDirectly does the round trip of a call. If the server is silent, the socket's deadline ends it, or
// interruptDirectSendLocked. The caller must hold n.mu, which sendDirectly releases.
func (n *Node) sendDirectly(c *call) {
	w := n.activateWorkerLocked()
	w.blocksCaller.Store(true)
	n.submitLocked(c)
	batch := w.takeBatchLocked()
	n.mu.Unlock()

	var err error
	if len(batch) > 0 {
		w.refreshServerState()
		err = w.sendOnce(batch)
	}
	w.blocksCaller.Store(false)
	if err == nil {
		defer w.endDirectSend() // An observer may panic, and the caller may recover.
		w.deliverReplies(batch, w.callResults, nil)
		return
	}
	// A new connection may take several node timeouts, which the caller must not wait for (R7).
	go func(err error) {
		results, err := w.repeatIfConnectionBroke(batch, err)
		w.deliverReplies(batch, results, err)
		w.endDirectSend()
	}(err)
}

// interruptDirectSendLocked ends the wait of a caller that does the round trip of the batch in flight.
func (n *Node) interruptDirectSendLocked() {
	if n.activeWorker != nil && n.activeWorker.blocksCaller.Load() {
		n.interruptClient()
	}
}

// interruptClient ends the client's wait for a reply. Without a stall timeout the socket's deadline does that in time.
func (n *Node) interruptClient() {
	if client, ok := n.client.(driver.Interrupter); ok && n.waitsOutStalls() {
		client.Interrupt()
	}
}

// endDirectSend gives the worker back to its own goroutine, which is woken only if it has calls to send or must end.
func (w *worker) endDirectSend() {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.activeWorker == w && !n.hasQueuedCallsLocked() {
		w.becomeIdleLocked()
	} else {
		w.wake <- struct{}{}
	}
}
