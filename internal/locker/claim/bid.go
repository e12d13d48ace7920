package claim

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Bid is a request to all nodes to set or extend the value of a lock, or the values of a set of locks. It also
// records each reply in the Claim of each value, which tracks the nodes that may have the value.
type Bid struct {
	broadcast.Broadcast

	// Claims tracks the values that the request sets or extends: one for a lock, several for a set. The claims
	// share a mutex.
	Claims []*Claim

	// roomForOneClaim is the memory of Claims in a bid for a single lock, which saves an allocation.
	roomForOneClaim [1]*Claim

	// OnDecided, if set, is called when the outcome is known. It runs in the goroutine that delivered the deciding
	// reply.
	OnDecided func(*Bid)

	// OnRepairBlocked, if set, is called under the claim's mutex when a repair finds another value in the key. The vote
	// of that node is then unknown, because the value may belong to a competing attempt that is about to be rolled
	// back.
	OnRepairBlocked func()

	// WroteTokenBack is true if Confirm has needed a second round trip for the fencing token.
	WroteTokenBack bool

	// quorumBid has the sequence number of this request among those for the same values. It also says which nodes are
	// to set the value again if it is missing.
	quorumBid quorum.Bid

	// followsFailedRound says that an earlier bid has asked the nodes to set the same value.
	followsFailedRound bool

	// bundle counts the decisions of the extensions with which this one was sent. It is nil if it was sent alone.
	bundle *bundleProgress
}

// NewBid prepares req for sending to all nodes. If a majority grants it, the validity counts from start.
func (r *Registry) NewBid(req protocol.Request, start time.Time, claims []*Claim) *Bid {
	b := new(Bid)
	b.Claims = append(b.roomForOneClaim[:0], claims...)
	b.Init(r.group, req, start, claims[0].mu)
	b.DropPlainGrants()
	return b
}

// Send sends the request to every node.
func (b *Bid) Send() { b.SendWithKnownVotes(nil) }

// SendWithKnownVotes sends the request only to the nodes whose entry in known is Pending. The other entries are
// recorded as the votes of their nodes.
func (b *Bid) SendWithKnownVotes(known []quorum.Vote) {
	b.SendWith(broadcast.Delivery{Handler: b, KnownVotes: known, Repairs: b.quorumBid})
}

// RollBack starts to release the values of a request that has not become a lock, and does not wait for that.
func (b *Bid) RollBack() {
	for _, c := range b.Claims {
		c.Release(nil)
	}
}

// HandleReply records the reply of node i in the broadcast and in the claims.
func (b *Bid) HandleReply(i int, reply protocol.Reply) {
	if b.Request.Op == protocol.OpExtend && reply.Vote == quorum.Granted {
		b.Claims[0].extendsAloneOn.remove(i)
	}
	b.recordReply(i, &reply, b.Claims[0].registry.group.Clock.Now)
}

// recordReply is HandleReply with another source of the time; see [broadcast.Broadcast.RecordLocked].
func (b *Bid) recordReply(i int, reply *protocol.Reply, now func() time.Time) {
	first := b.Claims[0]
	first.mu.Lock()
	counted := reply
	if b.OnRepairBlocked != nil && b.isBlockedRepair(i, reply) {
		counted = &protocol.Reply{Vote: quorum.Unknown, Sent: true, Holder: reply.Holder, Err: errRepairBlocked}
		b.OnRepairBlocked()
	}
	progress := b.RecordLocked(i, counted, now)
	setAfterRelease := b.recordInClaimsLocked(i, reply)
	first.mu.Unlock()

	for _, c := range setAfterRelease {
		c.repeatRelease(i)
	}
	if progress.Decided {
		b.ReportDecision()
	}
	if progress.Decided && b.OnDecided != nil {
		b.OnDecided(b)
	}
	if progress.Decided && b.bundle != nil {
		b.bundle.countDecision()
	}
	if reply.Behind {
		first.registry.fleet.CatchUp(i)
	}
}

// recordInClaimsLocked records the reply of node i for each value of the request. It returns the claims of the
// values that were already released, but that the node may have set again.
func (b *Bid) recordInClaimsLocked(i int, reply *protocol.Reply) (setAfterRelease []*Claim) {
	answer := quorum.Answer{
		Vote:     reply.Vote,
		Token:    reply.Token,
		Repaired: reply.Repaired,
		// A Resume that was not sent leaves the old value on the node, so the release must still go there.
		Unsent: !reply.Sent && b.Request.Op != protocol.OpResume,
	}
	if (reply.Repeated || b.followsFailedRound) && reply.Vote == quorum.Refused {
		answer.Vote = quorum.Unknown // An earlier request may still set the value (R5).
	}
	won := b.OutcomeLocked() == quorum.Won
	for _, c := range b.Claims {
		mustReleaseAgain := c.presence.Hear(b.quorumBid, i, answer) && !b.precededRelease(reply)
		if mustReleaseAgain {
			setAfterRelease = append(setAfterRelease, c)
		}
		if won {
			c.presence.Won(b.quorumBid)
		}
	}
	return setAfterRelease
}

// precededRelease reports whether a node has certainly executed the request before any release of its values, however
// late the reply is. A release is sent only after the acquire, and the nodes keep that order among the
// requests that are answered. The case is frequent: a briefly held lock is unlocked before the slowest nodes have
// granted it.
func (b *Bid) precededRelease(reply *protocol.Reply) bool {
	isAcquire := b.Request.Op == protocol.OpAcquire || b.Request.Op == protocol.OpAcquireAll
	return isAcquire && reply.Vote == quorum.Granted
}

// NewExtensionLocked prepares a request that extends the value by requested, or by lockTTL if requested is 0. If
// repair is true, the request also sets the value again on nodes that have lost it. Validity counts from start.
// Send the request with SendExtension or SendBundle.
func (c *Claim) NewExtensionLocked(lockTTL, requested time.Duration, repair bool, start time.Time) *Bid {
	c.longestExtension = max(c.longestExtension, requested)
	return c.newExtendBidLocked(protocol.Extend{TTL: cmp.Or(requested, lockTTL)}, repair, start)
}

// NewCheckLocked is like NewExtensionLocked, for a ttl that does not prolong the lock. It has the nodes in quarantine
// say whether they still have the value for that long; see [protocol.Extend.Check].
func (c *Claim) NewCheckLocked(ttl time.Duration, repair bool, start time.Time) *Bid {
	return c.newExtendBidLocked(protocol.Extend{TTL: ttl, Check: true}, repair, start)
}

// newExtendBidLocked completes extend with the claim's key, value and token, and prepares it for sending.
func (c *Claim) newExtendBidLocked(extend protocol.Extend, repair bool, start time.Time) *Bid {
	extend.Key = c.Key()
	extend.Value = c.Value()
	extend.Token = c.token
	c.wasLong = c.wasLong || c.registry.mayBeLong(extend.TTL)
	b := c.registry.NewBid(c.withPreparedArguments(extend.Request()), start, []*Claim{c})
	b.quorumBid = c.presence.Extend(repair)
	return b
}

// SendExtension sends a request that NewExtensionLocked has prepared.
func (b *Bid) SendExtension() {
	for i := range b.Claims[0].registry.group.Size() {
		b.sendExtensionTo(i)
	}
}

// sendExtensionTo sends an extension to node i. A repair may set a missing value again just after the lock was
// released, and the release is then repeated. HandleReply would do so too, but only after the node's reply, and Close
// does not wait for that reply.
func (b *Bid) sendExtensionTo(i int) {
	repair := b.quorumBid.Repairs(i)
	b.SendTo(i, b, repair)
	if repair {
		b.Claims[0].repeatRelease(i)
	}
}
