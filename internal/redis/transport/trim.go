package transport

import (
	"slices"
	"time"
)

// Requests and releases pile up during an outage, and then leave in large batches. Queues, maps and workers keep the
// size of their greatest load, and their spare room refers to old requests. So a Node trims them after an outage.

// trimDelay is how long after an outage the Node trims its memory. By then the releases of locks with the
// default TTL are no longer repeated.
const trimDelay = 30 * time.Second

// scheduleTrimLocked is called when a batch has failed, and when the server is back.
func (n *Node) scheduleTrimLocked() {
	n.finalTrimAt = time.Now().Add(trimDelay)
	if n.trimTimer == nil && !n.closed {
		n.trimTimer = time.AfterFunc(trimDelay, n.trim)
	}
}

// trim is not put off by further faults, since they may never pause for that long. It runs once more after them.
func (n *Node) trim() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if left := time.Until(n.finalTrimAt); left > 0 && !n.closed {
		n.trimTimer.Reset(left)
	} else {
		n.trimTimer = nil
	}
	n.stopIdleWorkersLocked()
	n.spareCalls = nil
	n.queue = slices.Clone(n.queue)
	n.priorityRenewals = slices.Clone(n.priorityRenewals)
	n.callbacksAfterUnlock = slices.Clone(n.callbacksAfterUnlock)
	n.ledger.Trim()
}
