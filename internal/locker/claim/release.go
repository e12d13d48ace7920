package claim

import (
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Successor is the waiter to which a release hands the key.
type Successor struct {
	// Waiter is the waiter's name in the queues. If it is empty, each node takes the first in its queue.
	Waiter string

	// Permits is the size of the semaphore if the key is a permit, and otherwise 0.
	Permits int
}

// HandoffRequest makes the request that hands a key off to a successor, in place of a plain release.
func (r *Registry) HandoffRequest(release protocol.Release, to Successor) protocol.Request {
	handoff := protocol.Handoff{
		Key:           release.Key,
		Value:         release.Value,
		RepeatFor:     release.RepeatFor,
		Successor:     to.Waiter,
		SlotCount:     to.Permits,
		Suffix:        NewSuffix(),
		ProposedToken: r.tokens.Propose(),
	}
	return handoff.Request()
}

// PlainRelease returns a request that deletes the value. It is for a value that this Locker has never asked the
// nodes to set.
func (c *Claim) PlainRelease() protocol.Request {
	return c.withPreparedArguments(protocol.Release{Key: c.Key(), Value: c.Value(), RepeatFor: c.ttl()}.Request())
}

// MarkReleaseAsAwaitedLocked says that the caller is about to call Release, and then AwaitRelease.
func (c *Claim) MarkReleaseAsAwaitedLocked() { c.isReleaseAwaited = true }

// Release gives the value up, and deletes it on every node that may have it. If successor is not nil, the
// nodes hand the key off instead. Release does not wait for replies, except briefly after MarkReleaseAsAwaitedLocked.
// Only the first call has any effect.
func (c *Claim) Release(successor *Successor) {
	c.mu.Lock()
	if c.releaseBroadcast != nil {
		c.mu.Unlock()
		return
	}
	c.prepareReleaseLocked(successor)
	c.releaseSentToAll.Add(1)
	// Stop receiving messages before the release is sent. Otherwise the message about a late handoff could be
	// consumed here, and nobody would release that key.
	c.delayReleaseLocked()
	hasInbox := c.inbox != nil
	c.mu.Unlock()
	if hasInbox {
		c.registry.subscriptions.Unregister(c.Value())
	}
	c.endReleaseDelay()
}

// releaseRequestLocked returns the request that gives the value up. successor may be nil.
func (c *Claim) releaseRequestLocked(successor *Successor) protocol.Request {
	release := protocol.Release{Key: c.Key(), Value: c.Value(), RepeatFor: c.longestTTLLocked()}
	if c.minHold != nil {
		return c.minHold.expireRequest(release)
	}
	if successor != nil {
		return c.registry.HandoffRequest(release, *successor)
	}
	// After a failed Resume, the release puts the old value back. After a failed Downgrade it must not. A
	// Downgrade is recognized by its values: the old one is a writer's and the new one a reader's.
	// A value that was handed off is not put back either: nobody holds it, and a release that restores a value
	// leaves no tombstone (R19).
	if !c.becameLock && !c.replacesGrant && c.Shared() == protocol.IsReader(c.replacedValue()) {
		release.RestoreValue = c.replacedValue()
	}
	return release.Request()
}

// prepareReleaseLocked makes the broadcast of the release.
func (c *Claim) prepareReleaseLocked(successor *Successor) {
	req := c.withPreparedArguments(c.releaseRequestLocked(successor))
	if c.isStored {
		req.HasUnknownTTL = true
	}
	if c.mayBeReplaced {
		req.HasReplacedValue = true
	}
	group := c.registry.group
	c.releaseBroadcast = group.New(req, group.Clock.Now(), c.mu)
	if group.Closed() {
		// A slow node must not put the release off when the others have confirmed it, since there is no later time.
		c.releaseBroadcast.Request.Decided = nil
	}
	// A handoff is never sent directly. With that, the benchmark "contend" shows several times as many overtaken waiters.
	if c.isReleaseAwaited && successor == nil && !group.Settings.EarlyUnlock {
		c.releaseBroadcast.SenderWillWait()
	}
	if c.minHold == nil {
		c.releaseBroadcast.DropPlainGrants()
		c.releaseBroadcast.TrackCompletion(c.releaseFinished)
	} else {
		// With a MinHold, c.releaseFinished is closed later: MinHold.Settle may first have to delete the placeholder
		// keys.
		c.releaseBroadcast.TrackCompletion(make(chan struct{}))
	}
}

// delayReleaseLocked holds the release back until the matching endReleaseDelay. In between, the caller can send a
// request that must reach the nodes before the release.
func (c *Claim) delayReleaseLocked() { c.releaseBlockers++ }

// endReleaseDelay ends one delay. After the last one it sends the release, if Release has been called.
func (c *Claim) endReleaseDelay() {
	c.mu.Lock()
	c.releaseBlockers--
	due := c.releaseBlockers == 0 && c.releaseBroadcast != nil
	if !due {
		c.mu.Unlock()
		return
	}
	c.presence.End()
	known := make([]quorum.Vote, c.registry.group.Size())
	// A value that no node can have had was not copied either. During an outage, that is so for most attempts.
	isLong := c.MayBeListedLocked() && c.mayBeOnAnyNodeLocked()
	for i := range known {
		if !isLong && !c.presence.May(i) {
			known[i] = quorum.Refused
		}
	}
	predecessorReleases := c.predecessorReleasesLocked()
	c.mu.Unlock()
	c.registry.sendToAllNodes(predecessorReleases)
	c.releaseBroadcast.Dispatch(releaseHandler{claim: c}, known, quorum.Bid{})

	c.mu.Lock()
	c.releaseSent = true
	repeatOn := c.nodesToRepeatReleaseOn
	c.mu.Unlock()
	for _, i := range repeatOn {
		c.repeatRelease(i)
	}
	c.releaseSentToAll.Done()
}

func (c *Claim) mayBeOnAnyNodeLocked() bool {
	for i := range c.registry.group.Size() {
		if c.presence.May(i) {
			return true
		}
	}
	return false
}

// releaseHandler receives the replies to a release. After the last reply, it removes the claim from the Registry.
type releaseHandler struct {
	claim *Claim
}

func (h releaseHandler) HandleReply(i int, reply protocol.Reply) {
	c := h.claim
	if reply.Vote == quorum.Unknown {
		// The failure is recorded first, so that a shutdown finds the release owed as soon as the claim is gone.
		c.recordReleaseReply(i, &reply)
	}
	progress := c.releaseBroadcast.Record(i, reply)
	if reply.Vote != quorum.Unknown && c.releaseHasFailed.Load() {
		c.recordReleaseReply(i, &reply)
	}
	if progress.Complete && c.minHold == nil {
		c.relayFailedRelease()
		c.registry.untrack(c)
	}
}

// relayFailedRelease lets waiters release a lock on the nodes that this Locker no longer reaches. A rollback is not
// relayed, since that of a Resume must restore the old value.
func (c *Claim) relayFailedRelease() {
	if !c.releaseHasFailed.Load() {
		return
	}
	c.mu.Lock()
	wasGranted := c.becameLock || c.handedOff
	c.mu.Unlock()
	if wasGranted {
		c.registry.subscriptions.RelayIfStranded(c.releaseBroadcast, c.HadValue)
	}
}

// repeatRelease sends the release again to node i, which may have set the value after the first release. It does
// nothing if Release has not been called. The repetition always goes out after the first release, whose reply must
// show whether the node still had the lock. A handoff is repeated as a plain release, and a MinHold with the time
// that remains.
func (c *Claim) repeatRelease(i int) {
	c.mu.Lock()
	if !c.releaseSent {
		if c.releaseBroadcast != nil {
			c.nodesToRepeatReleaseOn = append(c.nodesToRepeatReleaseOn, i)
		}
		c.mu.Unlock()
		return
	}
	req := c.releaseBroadcast.Request
	req.AllowsDirectSend = false
	switch req.Op {
	case protocol.OpExpire:
		req = c.repeatedExpireLocked()
	case protocol.OpHandoff:
		// The waiter may have had the key and released it already. A second handoff would give out the same value
		// again, which nobody would release (R6).
		req = protocol.Release{Key: c.Key(), Value: c.Value(), RepeatFor: req.TTL}.Request()
	}
	c.mu.Unlock()
	c.registry.group.Nodes[i].Send(req, func(protocol.Reply) {})
}
