package transport

import (
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// call is one request that a Node has queued or sent, with its state and its reply callback.
type call struct {
	req protocol.Request
	// onReply receives the reply. It is nil once the call was answered, or if nobody wants the reply.
	onReply  func(protocol.Reply)
	queuedAt time.Time
	// sent says that a worker has taken the call, so that the request may reach the server.
	sent bool
	// withdrawn is true if the call was cancelled and answered before it was sent. It stays in its queue until a
	// worker reaches it, because removing it from a long queue would be slow.
	withdrawn bool
	// unansweredAt is when the Node stopped waiting for the result of this sent call. It is set only for calls
	// that may set a key.
	unansweredAt time.Time
	// duplicated is true if another request may set the same lock value. A successful release is then not final,
	// because the other request may still set the value afterwards.
	duplicated bool
}

// callPool recycles calls to reduce garbage: one lock on five nodes needs ten of them. A call that has timed out
// is not recycled, because a worker may still refer to it.
var callPool = sync.Pool{New: func() any { return new(call) }}

func newCall(req protocol.Request, onReply func(protocol.Reply)) *call {
	c := callPool.Get().(*call)
	c.req = req
	c.onReply = onReply
	return c
}

// recycle returns an answered call to the pool. Nothing in the Node may refer to the call any more.
func (c *call) recycle() {
	*c = call{}
	callPool.Put(c)
}

// maySetKey reports whether the request may put its value into a key.
func (c *call) maySetKey() bool { return protocol.MaySetKey(&c.req) }

// valuesToSet yields the lock values that the request may store in keys. Each value gets its own release.
func (c *call) valuesToSet(yield func(value string) bool) {
	switch {
	case c.req.Op == protocol.OpAcquireAll:
		for _, entry := range c.req.All {
			if !yield(entry.Value) {
				return
			}
		}
	case c.maySetKey():
		yield(c.req.Value)
	}
}

// decidedByOthers reports whether the other nodes have decided the outcome, so that nobody needs
// the reply to this call.
func (c *call) decidedByOthers() bool {
	select {
	case <-c.req.Decided:
		return true
	default:
		return false
	}
}

// callQueue holds calls that wait to be sent, the oldest first. A queue may be very long, so no method scans all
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

// removeOld visits the calls that were queued by the cutoff time. It removes those that are
// withdrawn, and those for which shouldRemove returns true.
func (q *callQueue) removeOld(cutoff time.Time, shouldRemove func(*call) bool) {
	oldCount := 0
	for oldCount < len(*q) && !(*q)[oldCount].queuedAt.After(cutoff) {
		oldCount++
	}
	kept := slices.DeleteFunc((*q)[:oldCount], func(c *call) bool { return c.withdrawn || shouldRemove(c) })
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
		if c.withdrawn {
			continue
		}
		if matches(c) {
			return true
		}
		batchSize++
	}
	return false
}

// delivery is a callback with its argument, which waits until Node.mu is released.
type delivery struct {
	onReply func(protocol.Reply)
	reply   protocol.Reply
}

// replyLocked schedules the reply to a call. A call gets one reply, and further ones are ignored.
func (n *Node) replyLocked(c *call, reply protocol.Reply) {
	if c.onReply != nil {
		n.deliveries = append(n.deliveries, delivery{onReply: c.onReply, reply: reply})
		c.onReply = nil
	}
}

// afterUnlockLocked schedules a callback to run after n.mu is released. It runs in order with the replies.
func (n *Node) afterUnlockLocked(callback func()) {
	n.deliveries = append(n.deliveries, delivery{onReply: func(protocol.Reply) { callback() }})
}

// unlockAndDeliver releases n.mu, and then runs the scheduled callbacks.
func (n *Node) unlockAndDeliver() {
	// A few deliveries are copied to the stack, so that n.deliveries keeps its memory. A request that
	// is answered at once then causes no allocation.
	var onStack [2]delivery
	deliveries := onStack[:0]
	if len(n.deliveries) > len(onStack) {
		deliveries = n.deliveries
		n.deliveries = nil
	} else {
		deliveries = append(deliveries, n.deliveries...)
		clear(n.deliveries)
		n.deliveries = n.deliveries[:0]
	}
	n.mu.Unlock()
	deliver(deliveries)
}

func deliver(deliveries []delivery) {
	for _, d := range deliveries {
		d.onReply(d.reply)
	}
}
