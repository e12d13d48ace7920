package node

import (
	"slices"
	"time"
)

// queue is calls that wait to be sent, the oldest first. It may be very long, so nothing here goes
// through all of it for one call.
type queue []*call

// pop removes the first n calls.
func (q *queue) pop(n int) {
	if len(*q)-n <= maxBatch {
		*q = slices.Delete(*q, 0, n) // keeps its memory
		return
	}
	clear((*q)[:n])
	*q = (*q)[n:]
}

// sift removes the calls that were queued by then, and for which gone says so.
func (q *queue) sift(by time.Time, gone func(*call) bool) {
	old := 0
	for old < len(*q) && !(*q)[old].queued.After(by) {
		old++
	}
	kept := slices.DeleteFunc((*q)[:old], func(c *call) bool { return c.withdrawn || gone(c) })
	copy((*q)[old-len(kept):], kept)
	q.pop(old - len(kept))
}

// next reports whether the next batch would have a call for which is says so.
func (q queue) next(is func(*call) bool) bool {
	for i, n := 0, 0; i < len(q) && n < maxBatch; i++ {
		if !q[i].withdrawn {
			if n++; is(q[i]) {
				return true
			}
		}
	}
	return false
}

// enqueue adds a call. Renewals do not wait behind a crowd, or their locks would be lost. But none
// overtakes a request that sets its value, and a repair keeps its place before its release. r.mu is held.
func (r *Redis) enqueue(c *call) {
	c.queued = time.Now()
	a := r.acquires[c.req.Value]
	if c.req.Op == Extend && !c.req.Repair && (a == nil || a.sent) && (len(r.queue) >= maxBatch || len(r.renewals) > 0) {
		r.renewals = append(r.renewals, c)
	} else {
		r.queue = append(r.queue, c)
	}
}
