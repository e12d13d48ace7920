package claim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// MinHold keeps a name taken after its lock is released, for the rest of the time that the option MinHold
// asks for. The release does not delete the value. It replaces the value by a placeholder, which nobody
// holds and which expires when the time is over (R11).
//
// A node sets the placeholder only if it still has the value. If the replies show that the lock was lost, the
// placeholders are deleted again. On a minority they would keep nobody out. But they would block those nodes for
// longer than any TTL, and the name could not tolerate a failed node meanwhile.
//
// The channel Gone of each claim is closed only after the placeholders have been kept or deleted, so that Close
// waits for that.
type MinHold struct {
	// placeholderTTL is the lifetime of the placeholders.
	placeholderTTL time.Duration

	// claims tracks the lock's value, followed by the new value of a Downgrade if one was under way.
	claims []*Claim

	// placeholderDeletionBegun is true once Withdraw has begun to delete the placeholders. The mutex of the claims
	// guards it.
	placeholderDeletionBegun bool

	// settled is closed once outcome is set and, if the lock was lost, its placeholders have been deleted. The
	// listing of a long placeholder has been decided by then.
	settled chan struct{}

	// outcome is the outcome of the release.
	outcome quorum.Outcome

	// placed is the number of nodes that had stored a placeholder when the outcome was known.
	placed int

	// listingErr is set if unreachable nodes have kept a long placeholder from being listed.
	listingErr error

	// stallCtx is cancelled by cancelStallCtx when Unlock's context is. A listing then stops waiting for stalled nodes.
	stallCtx       context.Context
	cancelStallCtx context.CancelFunc
}

// NewMinHoldLocked makes the release of the claims leave placeholder keys, which keep the name taken for the time
// remaining. The caller must call Release on the claims, and then Settle on the result.
func NewMinHoldLocked(remaining time.Duration, claims ...*Claim) *MinHold {
	m := &MinHold{placeholderTTL: remaining, claims: claims, settled: make(chan struct{})}
	m.stallCtx, m.cancelStallCtx = context.WithCancel(context.Background())
	for _, c := range claims {
		c.minHold = m
	}
	return m
}

// MinHold returns the MinHold of a claim that is being released, or nil if it leaves no placeholder.
func (c *Claim) MinHold() *MinHold { return c.minHold }

// expireRequest returns the request that takes the place of a plain release, and leaves a placeholder.
func (m *MinHold) expireRequest(release protocol.Release) protocol.Request {
	expire := protocol.Expire{
		Key:            release.Key,
		Value:          release.Value,
		RepeatFor:      release.RepeatFor,
		Placeholder:    PlaceholderValue(release.Value),
		PlaceholderTTL: m.placeholderTTL,
	}
	return expire.Request()
}

// repeatedExpireLocked returns the request that repeats the release of a claim with a MinHold. It keeps the name taken
// only for the time that remains. It is a plain release if none does, or if the MinHold was withdrawn.
func (c *Claim) repeatedExpireLocked() protocol.Request {
	expire := protocol.ExpireOf(&c.releaseBroadcast.Request)
	expire.PlaceholderTTL -= c.registry.group.Clock.Now().Sub(c.releaseBroadcast.Start)
	if expire.PlaceholderTTL <= 0 || c.minHold.placeholderDeletionBegun {
		return protocol.Release{Key: expire.Key, Value: expire.Value, RepeatFor: expire.RepeatFor}.Request()
	}
	return expire.Request()
}

// newestClaim returns the claim whose release was sent last.
func (m *MinHold) newestClaim() *Claim { return m.claims[len(m.claims)-1] }

// Settle waits for the replies to the release. If they show that the lock was lost, it deletes the placeholders
// that were to keep the name taken. If a majority has them, it lists long ones. It returns when
// all nodes have answered.
func (m *MinHold) Settle() {
	for _, c := range m.claims {
		c.releaseSentToAll.Wait()
	}
	newest := m.newestClaim()
	<-newest.releaseBroadcast.Decided()
	m.outcome = newest.releaseOutcome()
	m.placed = m.countPlaceholders(newest.registry.group.Size())
	if m.outcome == quorum.Held {
		m.Withdraw()
	}
	listings := m.listLongPlaceholders()
	m.listingErr = m.awaitListings(listings)
	close(m.settled)
	for _, listing := range listings {
		<-listing.Complete()
	}
	for _, c := range m.claims {
		<-c.releaseBroadcast.Complete()
		c.registry.untrack(c)
		close(c.releaseFinished)
	}
}

// Withdraw deletes the placeholders that keep the name taken, and waits until all nodes have answered or failed.
// It deletes the lock's own value first, so that a delayed release cannot turn it into a new placeholder.
func (m *MinHold) Withdraw() {
	var releases []*broadcast.Broadcast
	for _, c := range m.claims {
		c.mu.Lock()
		m.placeholderDeletionBegun = true
		sent := append(c.predecessorReleasesLocked(), c.releaseBroadcast.Request)
		c.mu.Unlock()
		group := c.registry.group
		for _, req := range sent {
			original := protocol.ExpireOf(&req)
			ofValue := protocol.Release{Key: c.Key(), Value: original.Value, RepeatFor: original.RepeatFor}
			ofPlaceholder := protocol.Release{Key: c.Key(), Value: original.Placeholder, RepeatFor: max(original.RepeatFor, m.placeholderTTL)}
			releases = append(releases, group.NewGather(ofValue.Request()), group.NewGather(ofPlaceholder.Request()))
		}
	}
	for _, release := range releases {
		release.Send()
	}
	for _, release := range releases {
		<-release.Complete()
	}
}

// awaitPlaceholders waits for the release and returns the error for Unlock. A majority must have set a placeholder.
// That is stricter than for an ordinary release, where nodes that never had the lock may count. Such nodes keep nobody
// out.
func (m *MinHold) awaitPlaceholders(ctx context.Context) error {
	stopWatching := context.AfterFunc(ctx, m.cancelStallCtx)
	defer stopWatching()
	<-m.settled
	c := m.newestClaim()
	if m.outcome != quorum.Won {
		return c.releaseError(ctx, m.outcome)
	}
	group := c.registry.group
	if m.placed < group.Majority() {
		reason := fmt.Errorf("the lock was released, but its MinHold was applied on only %d of %d nodes",
			m.placed, group.Size())
		return c.unconfirmedError(ctx, reason)
	}
	if m.listingErr != nil {
		return c.unconfirmedError(ctx, m.listingErr)
	}
	return nil
}

// countPlaceholders returns the number of nodes that have taken a placeholder.
func (m *MinHold) countPlaceholders(nodeCount int) int {
	count := 0
	for i := range nodeCount {
		if m.hasPlaceholder(i) {
			count++
		}
	}
	return count
}

// hasPlaceholder reports whether node i has confirmed a placeholder.
func (m *MinHold) hasPlaceholder(i int) bool {
	return slices.ContainsFunc(m.claims, func(c *Claim) bool { return c.releaseVote(i) == quorum.Granted })
}
