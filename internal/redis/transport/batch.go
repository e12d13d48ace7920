package transport

import (
	"cmp"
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
		groupByOperation(w.batch)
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

// groupRanks orders the operations whose requests can share a command. The others have the rank 0. Releases come first,
// so that an acquire may find its key just released.
var groupRanks = [protocol.OpCount]int8{
	protocol.OpRelease: 1, protocol.OpExpire: 2, protocol.OpExtend: 3, protocol.OpResume: 4, protocol.OpAcquire: 5,
}

// groupByOperation sorts a batch by groupRanks, so that each operation needs only one command. The batch is left as it is
// if it has other operations, or if a request would overtake one that it may depend on.
func groupByOperation(batch []*call) {
	// A request is compared with the earlier ones only if it may overtake one for the same key.
	var highestRankByKeyHash [keyspace.CounterCount]int8
	for i, c := range batch {
		rank := groupRanks[c.req.Op]
		highestRank := &highestRankByKeyHash[protocol.Prepared(c.req).KeyHash]
		if rank == 0 || rank < *highestRank && slices.ContainsFunc(batch[:i], c.mustFollow) {
			return
		}
		*highestRank = max(*highestRank, rank)
	}
	slices.SortStableFunc(batch, func(a, b *call) int { return cmp.Compare(groupRanks[a.req.Op], groupRanks[b.req.Op]) })
}

// mustFollow reports whether the call must keep its order with an earlier one. Requests for the same key must, except
// that a release may overtake the acquire of another value.
func (c *call) mustFollow(earlier *call) bool {
	if c.req.Op == protocol.OpRelease && earlier.req.Op == protocol.OpAcquire {
		return c.req.Value == earlier.req.Value
	}
	return c.req.Op != earlier.req.Op && c.req.Key == earlier.req.Key
}
