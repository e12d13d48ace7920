package claim

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// A release is owed until a majority of the nodes is known to be without the value. Until then the name may be taken.
// A value that is left on the other nodes, as on one of three that is down, keeps nobody out.
//
// The Registry remembers a claim whose release has failed for as long as that release is owed. So a shutdown can repeat
// it, wait for it, and name it to the application (R5).

// owedPruneInterval is how often the Registry looks for owed releases whose keys have expired, while any are owed.
const owedPruneInterval = 10 * time.Second

// releaseResult is what is known of a release on one node, from the first request and its repetitions.
type releaseResult struct {
	// confirmed is true once the node is known to be without the value.
	confirmed bool
	// err is why the latest attempt failed. It is nil until an attempt has finished, and means nothing once confirmed
	// is true.
	err error
	// permanent is true if a repetition would fail like the latest attempt.
	permanent bool
}

// owedRelease is the Registry's record of a claim whose release is owed.
type owedRelease struct {
	claim *Claim
	// keysExpireBy is when the name is free even without the release, on the Locker's clock.
	keysExpireBy time.Time
}

// Unreleased describes a value that keeps its name taken although nobody holds it.
type Unreleased struct {
	// Name is the name of the lock. That of a permit includes the number of its slot.
	Name string
	// TTL is the longest time to live that the value was given.
	TTL time.Duration
	// ErrByNode says for each node why it may still have the value. It has nil for the other nodes.
	ErrByNode []error
	// Permanent is true if no repetition can free the name.
	Permanent bool
}

// recordReleaseReply records the reply of node i to the release or to a repetition, once any attempt has failed.
func (c *Claim) recordReleaseReply(i int, reply *protocol.Reply) {
	r := c.registry
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.releaseResults == nil {
		c.releaseResults = make([]releaseResult, r.group.Size())
	}
	result := &c.releaseResults[i]
	// A node that rejects the key permanently, for example because of a missing permission, has rejected the acquire
	// too.
	neverStored := reply.Permanent && reply.Sent && !c.presence.Had(i)
	result.confirmed = result.confirmed || reply.Vote != quorum.Unknown || neverStored
	result.err = cmp.Or(reply.Err, nodeerror.ErrTimeout)
	result.permanent = reply.Permanent
	r.setOwed(c, c.isReleaseOwedLocked())
	c.releaseHasFailed.Store(true) // This comes last, or Unreleased could miss the claim.
}

// mayRemainLocked reports whether node i may have the value, and has not confirmed its release.
func (c *Claim) mayRemainLocked(i int) bool {
	if c.releaseResults != nil && c.releaseResults[i].confirmed {
		return false
	}
	if c.releaseBroadcast != nil {
		if vote := c.releaseBroadcast.VoteLocked(i); vote == quorum.Granted || vote == quorum.Refused {
			return false
		}
	}
	mayHaveCopy := c.becameLock && c.MayBeListedLocked()
	return mayHaveCopy || c.presence.May(i)
}

func (c *Claim) isReleaseOwedLocked() bool {
	// Nobody will ask for the random name that Ready has locked.
	return c.registry.blocksMajority(c.mayRemainLocked) && !keyspace.IsProbeName(c.name())
}

// blocksMajority reports whether matches is true for so many nodes that the others are no majority.
func (r *Registry) blocksMajority(matches func(i int) bool) bool {
	others := 0
	for i := range r.group.Size() {
		if !matches(i) {
			others++
		}
	}
	return others < r.group.Majority()
}

// setOwed remembers or forgets a claim whose release has begun. The caller holds the claim's mutex.
func (r *Registry) setOwed(c *Claim, isOwed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !isOwed {
		delete(r.owedByValue, c.Value())
		return
	}
	r.owedByValue[c.Value()] = owedRelease{claim: c, keysExpireBy: c.releaseBroadcast.Start.Add(c.longestTTLLocked())}
	r.schedulePruneLocked()
}

// schedulePruneLocked has the owed releases pruned until none is left, so that an outage leaves no claims in memory.
func (r *Registry) schedulePruneLocked() {
	if r.isPruneScheduled || len(r.owedByValue) == 0 || r.group.Closed() {
		return
	}
	r.isPruneScheduled = true
	time.AfterFunc(owedPruneInterval, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.isPruneScheduled = false
		r.pruneOwedLocked()
		r.owedByValue = maps.Collect(maps.All(r.owedByValue)) // A map never shrinks.
		r.schedulePruneLocked()
	})
}

// pruneOwedLocked forgets the owed releases whose keys have expired.
func (r *Registry) pruneOwedLocked() {
	now := r.group.Clock.Now()
	for value, owed := range r.owedByValue {
		if !now.Before(owed.keysExpireBy) {
			delete(r.owedByValue, value)
		}
	}
}

// Owed returns the claims whose release has failed and is still owed.
func (r *Registry) Owed() []*Claim {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pruneOwedLocked()
	claims := make([]*Claim, 0, len(r.owedByValue))
	for _, owed := range r.owedByValue {
		claims = append(claims, owed.claim)
	}
	return claims
}

// RecordLateRelease records that node i has confirmed the release of a value after the first attempt had failed.
func (r *Registry) RecordLateRelease(i int, value string) {
	r.mu.Lock()
	owed, isOwed := r.owedByValue[value]
	r.mu.Unlock()
	if isOwed {
		owed.claim.recordReleaseReply(i, &protocol.Reply{Vote: quorum.Granted})
	}
}

// FailUnansweredReleases counts each release that a node has yet to answer as failed there, so that it can be repeated.
// The reply may never come: it may wait behind a call of the observer, which in turn waits for the shutdown.
func (r *Registry) FailUnansweredReleases() {
	for _, c := range r.Tracked() {
		for _, i := range c.nodesYetToAnswerRelease() {
			c.recordReleaseReply(i, &protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrTimeout})
		}
	}
}

func (c *Claim) nodesYetToAnswerRelease() (nodes []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.registry.group.Size() {
		if c.releaseSent && c.releaseBroadcast.VoteLocked(i) == quorum.Pending {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// RepeatReleases sends the releases of claims from Owed again, to the nodes on which they have failed. It waits for
// the replies, or until ctx ends. The nodes repeat releases by themselves, but only a limited number.
func (r *Registry) RepeatReleases(ctx context.Context, claims []*Claim) {
	replied := make(chan struct{}, len(claims)*r.group.Size())
	sentCount := 0
	for _, c := range claims {
		req, failedOn := c.prepareRepetition()
		for _, i := range failedOn {
			sentCount++
			r.group.Nodes[i].Send(req, func(reply protocol.Reply) {
				c.recordReleaseReply(i, &reply)
				replied <- struct{}{}
			})
		}
	}
	for range sentCount {
		select {
		case <-replied:
		case <-ctx.Done():
			return
		}
	}
}

// prepareRepetition returns the request that repeats a failed release, and the nodes on which it has failed. Another
// node may yet answer the first request, and that answer must show whether it still had the lock.
func (c *Claim) prepareRepetition() (req protocol.Request, failedOn []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, result := range c.releaseResults {
		if result.err != nil && c.mayRemainLocked(i) {
			failedOn = append(failedOn, i)
		}
	}
	if c.minHold != nil {
		return c.repeatedExpireLocked(), failedOn
	}
	return c.releaseRequestLocked(nil), failedOn
}

// Unreleased returns the values whose release is owed, whether it has failed or is unanswered. A value may be listed
// twice. The Locker must be closed, or its held locks would be listed too.
func (r *Registry) Unreleased() []Unreleased {
	// Owed has the failed releases, and knows when their keys have expired.
	unanswered := slices.DeleteFunc(r.Tracked(), func(c *Claim) bool { return c.releaseHasFailed.Load() })
	var all []Unreleased
	for _, c := range slices.Concat(unanswered, r.Owed()) {
		if unreleased, isOwed := c.describeIfOwed(); isOwed {
			all = append(all, unreleased)
		}
	}
	return all
}

func (c *Claim) describeIfOwed() (unreleased Unreleased, isOwed bool) {
	r := c.registry
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isReleaseOwedLocked() {
		return Unreleased{}, false
	}
	results := make([]releaseResult, r.group.Size())
	copy(results, c.releaseResults)
	unreleased = Unreleased{Name: c.name(), TTL: c.longestTTLLocked(), ErrByNode: make([]error, len(results))}
	for i, result := range results {
		if c.mayRemainLocked(i) {
			unreleased.ErrByNode[i] = cmp.Or(result.err, nodeerror.ErrTimeout)
		}
	}
	unreleased.Permanent = r.blocksMajority(func(i int) bool { return results[i].permanent && c.mayRemainLocked(i) })
	return unreleased, true
}
