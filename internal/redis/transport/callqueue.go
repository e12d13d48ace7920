package transport

// This file has the queue of calls that wait to be sent.

import (
	"slices"
	"time"
)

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
