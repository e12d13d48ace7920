package transport

import (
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

// replyLocked schedules the reply to a call. A call gets one reply, and further ones are ignored.
func (n *Node) replyLocked(c *call, reply protocol.Reply) {
	if c.handler == nil {
		return
	}
	reply.Permanent = n.facts.IsPermanent(&reply)
	reply.Repeated = c.repeated
	n.callbacksAfterUnlock = append(n.callbacksAfterUnlock, replyCallback{handler: c.handler, nodeIndex: c.nodeIndex, reply: new(reply)})
	c.handler = nil
}

// replyWithPlainGrantLocked is replyLocked for a call that is still unanswered, and a grant that has only a token.
func (n *Node) replyWithPlainGrantLocked(c *call, token uint64) {
	grant := replyCallback{handler: c.handler, nodeIndex: c.nodeIndex, vote: quorum.Granted, token: token}
	n.callbacksAfterUnlock = append(n.callbacksAfterUnlock, grant)
	c.handler = nil
}

// afterUnlockLocked schedules a callback to run after n.mu is released. It runs in order with the replies.
func (n *Node) afterUnlockLocked(callback func()) {
	handler := replyFunc(func(protocol.Reply) { callback() })
	n.callbacksAfterUnlock = append(n.callbacksAfterUnlock, replyCallback{handler: handler})
}

// unlockAndRunCallbacks releases n.mu, and then runs the scheduled callbacks.
func (n *Node) unlockAndRunCallbacks() {
	// A few callbacks are copied to the stack, so that n.callbacksAfterUnlock keeps its memory.
	var onStack [2]replyCallback
	deliveries := onStack[:0]
	if len(n.callbacksAfterUnlock) > len(onStack) {
		deliveries = n.callbacksAfterUnlock
		n.callbacksAfterUnlock = nil
	} else {
		deliveries = append(deliveries, n.callbacksAfterUnlock...)
		clear(n.callbacksAfterUnlock)
		n.callbacksAfterUnlock = n.callbacksAfterUnlock[:0]
	}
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
