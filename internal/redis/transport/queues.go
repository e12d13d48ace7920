package transport

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// sendQueues holds the calls that wait to be sent. Node.mu guards it.
type sendQueues struct {
	ordinary callQueue
	// priority holds the renewals that are sent before the ordinary calls.
	priority callQueue
}

func (q *sendQueues) len() int { return len(q.ordinary) + len(q.priority) }

func (q *sendQueues) isEmpty() bool { return q.len() == 0 }

// hasFullBatch reports whether so many calls are queued that waiting would not make the next batch larger.
func (q *sendQueues) hasFullBatch() bool { return q.len() >= maxBatchSize }

// needsPriority reports whether the ordinary queue would delay a renewal so long that its lock could be lost. A bundle of
// renewals always needs priority, because even a few queued multi-locks may fill several batches. The caller must also
// check that the call is a renewal that may be reordered; see Node.mayOvertakeLocked.
func (q *sendQueues) needsPriority(c *call) bool {
	return len(q.ordinary) >= maxBatchSize || len(q.priority) > 0 || c.req.Op == protocol.OpExtendMany
}

// push appends a call, and reports whether the timeout alarm must be set for it. Usually the alarm is already set for
// the preceding call, which times out first. A call that is waiting out a stall may have a later deadline, however.
func (q *sendQueues) push(c *call, hasPriority bool) (needsAlarm bool) {
	queue := &q.ordinary
	if hasPriority {
		queue = &q.priority
	}
	needsAlarm = len(*queue) == 0 || (*queue)[len(*queue)-1].waitsOutStall
	*queue = append(*queue, c)
	return needsAlarm
}

// removeMatchingQueuedBefore applies the callQueue method of that name to both queues.
func (q *sendQueues) removeMatchingQueuedBefore(cutoff time.Time, shouldRemove func(*call) bool) {
	q.priority.removeMatchingQueuedBefore(cutoff, shouldRemove)
	q.ordinary.removeMatchingQueuedBefore(cutoff, shouldRemove)
}

// removeAll empties the queues and returns their calls, those with priority first.
func (q *sendQueues) removeAll() []*call {
	calls := slices.Concat(q.priority, q.ordinary)
	*q = sendQueues{}
	return calls
}

// trim frees unused capacity.
func (q *sendQueues) trim() {
	q.ordinary = slices.Clone(q.ordinary)
	q.priority = slices.Clone(q.priority)
}

// callQueue holds calls that wait to be sent, in the order in which they came. Their queuedAt rises only roughly, because
// senders read the clock before they lock the Node. A queue may be very long, so no method scans all
// of it to find one call.
type callQueue []*call

// removeFirst removes the oldest count calls.
func (q *callQueue) removeFirst(count int) {
	if len(*q)-count <= maxBatchSize {
		*q = slices.Delete(*q, 0, count) // Moving the few remaining calls keeps the memory for reuse.
		return
	}
	clear((*q)[:count])
	*q = (*q)[count:]
}

// removeMatchingQueuedBefore visits the calls that were queued by the cutoff time. It removes those that are
// withdrawn, and those for which shouldRemove returns true.
func (q *callQueue) removeMatchingQueuedBefore(cutoff time.Time, shouldRemove func(*call) bool) {
	oldCount := 0
	for oldCount < len(*q) && !(*q)[oldCount].queuedAt.After(cutoff) {
		oldCount++
	}
	kept := slices.DeleteFunc((*q)[:oldCount], func(c *call) bool { return c.cancelledBeforeSend || shouldRemove(c) })
	removedCount := oldCount - len(kept)
	copy((*q)[removedCount:], kept)
	q.removeFirst(removedCount)
}

// nextBatchContains reports whether matches is true for any of the calls that would form the next batch.
func (q callQueue) nextBatchContains(matches func(*call) bool) bool {
	batchSize := 0
	for _, c := range q {
		if batchSize == maxBatchSize {
			break
		}
		if c.cancelledBeforeSend {
			continue
		}
		if matches(c) {
			return true
		}
		batchSize++
	}
	return false
}
