package transport

// This file keeps Node.unconfirmedAcquires, from which a release learns whether its value may still be set (R5).

import (
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// trackAcquireLocked records the values that a call may set, so that their releases can tell
// whether the call may still take effect.
func (n *Node) trackAcquireLocked(c *call) {
	c.otherRequestMaySetValue = protocol.IsExtension(c.req.Op) // A renewal's value may be in the key already.
	for value := range c.valuesToSet {
		if earlier := n.unconfirmedAcquires[value]; earlier != nil {
			earlier.otherRequestMaySetValue = true
			c.otherRequestMaySetValue = true
		} else {
			n.unconfirmedAcquires[value] = c
		}
	}
}

// trackUnansweredAcquireLocked records that a sent call got no reply, so that it may set its values at any time.
func (n *Node) trackUnansweredAcquireLocked(c *call, now time.Time) {
	c.gaveUpWaitingAt = now
	n.armReleaseTimerLocked(now.Add(c.req.TTL))
	for value := range c.valuesToSet {
		n.unconfirmedAcquires[value] = c
	}
}

// untrackAcquireLocked removes a call from unconfirmedAcquires, because it can no longer set a key. An entry that
// belongs to another call with the same value stays.
func (n *Node) untrackAcquireLocked(c *call) {
	for value := range c.valuesToSet {
		if n.unconfirmedAcquires[value] == c {
			delete(n.unconfirmedAcquires, value)
		}
	}
}

// isAcquireUnsentLocked reports whether the acquire of a value is still in the queue. A renewal that restores a
// key does not count, because the key may hold the value already. A Resume does not count either: the release of
// its old value may be queued too, and must be waited for.
func (n *Node) isAcquireUnsentLocked(value string) bool {
	acquire := n.unconfirmedAcquires[value]
	return acquire != nil && !protocol.IsExtension(acquire.req.Op) && acquire.req.Op != protocol.OpResume && !acquire.sent
}

// withdrawAcquireLocked cancels every queued call that would set this value. Each gets ErrWithdrawn as its reply.
func (n *Node) withdrawAcquireLocked(value string) {
	candidates := []*call{n.unconfirmedAcquires[value]}
	if candidates[0].otherRequestMaySetValue {
		candidates = n.queue
	}
	for _, c := range candidates {
		for valueToSet := range c.valuesToSet {
			if valueToSet == value && !c.cancelledBeforeSend {
				c.cancelledBeforeSend = true
				n.untrackAcquireLocked(c)
				n.replyLocked(c, protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrWithdrawn})
			}
		}
	}
	delete(n.unconfirmedAcquires, value)
}
