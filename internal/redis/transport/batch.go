package transport

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// maxBatchSize is the number of requests at which a pipeline is full. More would delay the replies. A request
	// about many locks counts as several; see protocol.Cost.
	maxBatchSize = 128
	// minOrdinaryCallsPerBatch is how many places in a batch are kept for the ordinary queue, so that the priority
	// queue cannot starve it.
	minOrdinaryCallsPerBatch = maxBatchSize / 4
)

// takeBatchLocked moves the next batch from the queues to the worker. The batch is empty if none of the calls has to be
// sent any more.
func (w *worker) takeBatchLocked() {
	n := w.node
	w.batch = w.batch[:0]
	w.batchCost = 0
	w.newestQueuedAt = time.Time{}
	w.fillBatchLocked(&n.queues.priority, maxBatchSize-min(len(n.queues.ordinary), minOrdinaryCallsPerBatch))
	// The last renewal may have been large enough to fill the places of the ordinary queue too.
	w.fillBatchLocked(&n.queues.ordinary, max(maxBatchSize, w.batchCost+minOrdinaryCallsPerBatch))
	if len(w.batch) > 1 {
		w.moveReleasesFirst()
	}
}

// enterWindowLocked makes the batch of the starting worker the last of the window.
func (w *worker) enterWindowLocked() {
	n := w.node
	n.workers.oneIsStarting = false
	win := n.window
	w.followsOthers = !win.isEmpty()
	win.workers = append(win.workers, w)
	w.window = win
	w.conn = win.conn
	w.stage = stageWriting
	w.isWritten = false
	w.takenAt = n.monotonicNow()
	w.longestRoundTrip = 0
	if len(w.batch) == 0 {
		return
	}
	if win.conn == nil || win.mustReconnect {
		w.conn = nil
		w.stage = stageConnecting
	}
	n.updateLingerLocked()
	w.replyTimeout = n.deadlines.oldConnTimeout(w.takenAt)
	n.socketWrite.nextWriteIsBatch.Store(false) // The previous batch may have failed before its write.
	if !w.followsOthers {
		n.deadlines.recordFirstBatch(w.takenAt, n.breaker.LastBatchFailed())
	}
}

// fillBatchLocked moves calls from a queue into the batch until the batch has the given size. If the application has
// closed its client, requests that take or extend a lock are rejected. Releases are still sent, over the connection
// that is open.
func (w *worker) fillBatchLocked(queue *callQueue, size int) {
	n := w.node
	clientClosed := queue.nextBatchContains((*call).takesOrExtends) && n.client.Closed()
	taken := 0
	for ; taken < len(*queue) && w.batchCost < size; taken++ {
		c := (*queue)[taken]
		switch {
		case c.cancelledBeforeSend:
			n.spareCalls.recycle(c)
		case c.isObsoleteForce():
			n.failCallLocked(c, nodeerror.ErrWithdrawn, false, time.Now())
		case clientClosed && c.takesOrExtends():
			n.ledger.Untrack(&c.record, c.req)
			n.rejectLocked(c, nodeerror.ErrClientClosed, true)
		default:
			c.sent = true
			c.discountStall(n.options.Timeout)
			w.batch = append(w.batch, c)
			w.batchCost += protocol.Cost(len(c.req.All))
			w.newestQueuedAt = latest(w.newestQueuedAt, c.queuedAt)
		}
	}
	queue.removeFirst(taken)
}

// moveReleasesFirst puts the releases of a batch before its acquires. Each kind then needs only one command, and
// an acquire may find its key just released. Requests for different values may safely run in any order. The batch
// is left as it is if it has other operations, or if a release would overtake its own acquire.
func (w *worker) moveReleasesFirst() {
	// A release is compared with the acquires before it only if one of those may have its key.
	var hasAcquire [keyspace.CounterCount]bool
	for i, c := range w.batch {
		keyHash := protocol.Prepared(c.req).KeyHash
		switch c.req.Op {
		case protocol.OpAcquire:
			hasAcquire[keyHash] = true
		case protocol.OpRelease:
			isOwnAcquire := func(earlier *call) bool {
				return earlier.req.Op == protocol.OpAcquire && earlier.req.Value == c.req.Value
			}
			if hasAcquire[keyHash] && slices.ContainsFunc(w.batch[:i], isOwnAcquire) {
				return
			}
		default:
			return
		}
	}
	releases := w.batch[:0]
	acquires := w.batchAcquires[:0]
	for _, c := range w.batch {
		if c.req.Op == protocol.OpRelease {
			releases = append(releases, c)
		} else {
			acquires = append(acquires, c)
		}
	}
	copy(w.batch[len(releases):], acquires)
	w.batchAcquires = acquires
}
