package claim

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Bid is a broadcast that sets or extends the values of claims. It records each reply in the claims too,
// so that they know where their values may be.
type Bid struct {
	broadcast.Broadcast

	// Claims has one claim, or all claims of a set. They share a mutex.
	Claims []*Claim

	// OnDecided, if set, is called after the decision, by the goroutine that delivered the deciding reply.
	OnDecided func(*Bid)

	// plan numbers this bid among the bids of its claims, and says which nodes are to set a missing value again.
	plan quorum.Bid
}

// NewBid makes a bid whose validity counts from start.
func (r *Registry) NewBid(req node.Request, start time.Time, claims []*Claim) *Bid {
	b := &Bid{Claims: claims}
	b.Init(r.group, req, start, claims[0].mu)
	b.DropPlainGrants()
	return b
}

// Send sends the bid to every node.
func (b *Bid) Send() { b.SendWithKnownVotes(nil) }

// SendWithKnownVotes sends the bid only to the nodes whose vote in known is Pending. The other votes are
// recorded as they are.
func (b *Bid) SendWithKnownVotes(known []quorum.Vote) {
	b.SendWith(broadcast.Delivery{Handler: b, KnownVotes: known, Repairs: b.plan})
}

// HandleReply records the reply of node i in the broadcast and in the claims.
func (b *Bid) HandleReply(i int, reply node.Reply) {
	first := b.Claims[0]
	now := first.registry.group.Clock.Now()
	first.mu.Lock()
	progress := b.RecordLocked(i, reply, now)
	setAfterRelease := b.recordInClaimsLocked(i, reply)
	first.mu.Unlock()

	for _, c := range setAfterRelease {
		c.repeatRelease(i)
	}
	if progress.Decided {
		b.FinishAdmission()
	}
	if progress.Decided && b.OnDecided != nil {
		b.OnDecided(b)
	}
	if reply.Behind {
		first.registry.fleet.CatchUp(i)
	}
}

// recordInClaimsLocked records the reply of node i in each claim. It returns the claims whose value the node
// may have set after their release.
func (b *Bid) recordInClaimsLocked(i int, reply node.Reply) (setAfterRelease []*Claim) {
	answer := quorum.Answer{
		Vote:     reply.Vote,
		Token:    reply.Token,
		Repaired: reply.Repaired,
		// A Resume that was not sent leaves the old value on the node, so the release must still go there.
		Unsent: !reply.Sent && b.Request.Op != node.Resume,
	}
	won := b.OutcomeLocked() == quorum.Won
	for _, c := range b.Claims {
		mustReleaseAgain := c.presence.Hear(b.plan, i, answer)
		if mustReleaseAgain {
			setAfterRelease = append(setAfterRelease, c)
		}
		if won {
			c.presence.Won(b.plan)
		}
	}
	return setAfterRelease
}

// NewExtensionLocked makes a bid that extends the value by lockTTL, or by requested if that is not 0.
// With repair, the bid also sets the value again on nodes that have lost it. Send it with SendExtension.
func (c *Claim) NewExtensionLocked(lockTTL, requested time.Duration, repair bool) *Bid {
	extend := protocol.Extend{Key: c.Key(), Value: c.Value(), TTL: cmp.Or(requested, lockTTL), Token: c.token}
	c.longestExtension = max(c.longestExtension, requested)
	b := c.registry.NewBid(c.prepared(extend.Request()), c.registry.group.Clock.Now(), []*Claim{c})
	b.plan = c.presence.Extend(repair)
	return b
}

// SendExtension sends a bid of NewExtensionLocked. If the claim has been released in the meantime, a repair
// could set the value again after its release. So each repaired node gets the release once more. HandleReply
// would repeat the release too, but only after the node's reply, for which Close does not wait.
func (b *Bid) SendExtension() {
	c := b.Claims[0]
	b.Send()
	for i := range c.registry.group.Size() {
		if b.plan.Repairs(i) {
			c.repeatRelease(i)
		}
	}
}

// NewDowngradeLocked makes a reader's claim that replaces this exclusive one, and the bid for it. Send the
// bid with SendDowngrade. The result is nil if the Locker is closed.
func (c *Claim) NewDowngradeLocked(ttl time.Duration, start time.Time) *Bid {
	r := c.registry
	resume := protocol.Resume{
		Key:           c.Key(),
		Value:         r.NewValue(true, MetaOf(c.Value())),
		OldValue:      c.Value(),
		TTL:           ttl,
		ProposedToken: r.tokens.Propose(),
	}
	reader := r.New(resume.Request(), c.mu)
	if !r.Track(reader) {
		return nil
	}
	reader.downgradeOf = c
	// A ForceUnlock may find either value, so the messages about both go to the same inbox.
	reader.inbox = c.inbox
	if reader.inbox != nil {
		r.subscriptions.Register(reader.Value(), reader.inbox)
	}
	c.delayReleaseLocked()
	reader.delayReleaseLocked()
	return r.NewBid(reader.firstRequest, start, []*Claim{reader})
}

// SendDowngrade sends a bid of NewDowngradeLocked. The releases of the writer's and the reader's claim are held
// back until this call, so that they cannot overtake the bid.
func (b *Bid) SendDowngrade() {
	reader := b.Claims[0]
	writer := reader.downgradeOf
	b.Send()
	writer.endReleaseDelay()
	reader.endReleaseDelay()
}
