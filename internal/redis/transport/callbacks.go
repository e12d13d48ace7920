package transport

import (
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// replyCallback is a callback with its argument, which waits until Node.mu is released.
type replyCallback struct {
	handler   protocol.ReplyHandler
	nodeIndex int
	// reply is nil for a plain grant, which consists of vote and token. Most replies are such, and a Reply is large.
	// It is also nil for a callback that takes no reply.
	reply *protocol.Reply
	vote  quorum.Vote
	token uint64
}

// callbackQueue collects callbacks while Node.mu is held. They run in order after the mutex is released, because they
// may call the Node again.
type callbackQueue struct{ pending []replyCallback }

// addReply schedules the reply to an unanswered call, and marks the call as answered.
func (q *callbackQueue) addReply(c *call, reply *protocol.Reply) {
	q.pending = append(q.pending, replyCallback{handler: c.handler, nodeIndex: c.nodeIndex, reply: reply})
	c.handler = nil
}

// addPlainGrant is addReply for a grant that has only a token.
func (q *callbackQueue) addPlainGrant(c *call, token uint64) {
	grant := replyCallback{handler: c.handler, nodeIndex: c.nodeIndex, vote: quorum.Granted, token: token}
	q.pending = append(q.pending, grant)
	c.handler = nil
}

// add schedules a callback that takes no reply.
func (q *callbackQueue) add(callback func()) {
	handler := replyFunc(func(protocol.Reply) { callback() })
	q.pending = append(q.pending, replyCallback{handler: handler})
}

// swap removes and returns all callbacks. The queue takes ownership of spare, and stores later callbacks in it.
func (q *callbackQueue) swap(spare []replyCallback) []replyCallback {
	deliveries := q.pending
	q.pending = spare[:0]
	return deliveries
}

// take removes and returns all callbacks. If they fit, they are copied into buffer, so that the queue keeps its memory.
func (q *callbackQueue) take(buffer []replyCallback) []replyCallback {
	if len(q.pending) > len(buffer) {
		return q.swap(nil)
	}
	count := copy(buffer, q.pending)
	clear(q.pending)
	q.pending = q.pending[:0]
	return buffer[:count]
}

// trim frees unused capacity.
func (q *callbackQueue) trim() { q.pending = slices.Clone(q.pending) }

// replyLocked schedules the reply to a call. A call gets one reply, and further ones are ignored.
func (n *Node) replyLocked(c *call, reply protocol.Reply) {
	if c.handler == nil {
		return
	}
	reply.Permanent = n.facts.IsPermanent(&reply)
	reply.Repeated = c.repeated
	n.callbacks.addReply(c, new(reply))
}

// unlockAndRunCallbacks releases n.mu, and then runs the scheduled callbacks.
func (n *Node) unlockAndRunCallbacks() {
	var onStack [2]replyCallback
	deliveries := n.callbacks.take(onStack[:])
	n.mu.Unlock()
	runReplyCallbacks(deliveries)
}

func runReplyCallbacks(deliveries []replyCallback) {
	for _, d := range deliveries {
		if d.reply == nil {
			d.handler.HandleReply(d.nodeIndex, protocol.Reply{Vote: d.vote, Sent: true, Token: d.token})
		} else {
			d.handler.HandleReply(d.nodeIndex, *d.reply)
		}
	}
}
