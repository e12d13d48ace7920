package claim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// MinHold keeps a name taken after its lock is released, for the rest of the time that the option MinHold
// asks for. The release does not delete the value. It replaces the value by a placeholder, which nobody
// holds and which expires when the time is over (R11).
//
// Only a node that has the value takes the placeholder, and only the replies show whether the lock was
// still held. If it was lost, the placeholders are withdrawn. Placeholders on a minority would keep nobody out,
// but they would block those nodes for longer than any TTL, and the name could not tolerate a failed node.
//
// The channel Gone of each claim is closed only after that decision and any withdrawal, so that Close waits
// for both.
type MinHold struct {
	// remaining is the lifetime of the placeholders.
	remaining time.Duration

	// claims has the claim of the lock, followed by that of a Downgrade if one was under way.
	claims []*Claim

	// withdrawn is true once Withdraw has begun. The mutex of the claims guards it.
	withdrawn bool

	// settled is closed when outcome is set, and the placeholders of a lost lock have been withdrawn.
	settled chan struct{}

	// outcome is the outcome of the release.
	outcome quorum.Outcome
}

// NewMinHoldLocked attaches a MinHold to the claims, so that their release leaves placeholders with the
// lifetime remaining. The caller must call Release on the claims, and then run Settle.
func NewMinHoldLocked(remaining time.Duration, claims ...*Claim) *MinHold {
	m := &MinHold{remaining: remaining, claims: claims, settled: make(chan struct{})}
	for _, c := range claims {
		c.minHold = m
	}
	return m
}

// MinHold returns the MinHold of a claim that is being released, or nil if it leaves no placeholder.
func (c *Claim) MinHold() *MinHold { return c.minHold }

// newPlaceholder makes the value that replaces the claim's value. It keeps the Meta text, so that an
// operator can see who has left it.
func (c *Claim) newPlaceholder() string {
	text := strings.TrimPrefix(MetaOf(c.Value())+", ended", ", ")
	return c.registry.NewValue(c.Shared(), text)
}

// newestClaim returns the claim whose release was sent last.
func (m *MinHold) newestClaim() *Claim { return m.claims[len(m.claims)-1] }

// Settle waits for the releases of the claims, and withdraws the placeholders if the lock turns out to
// have been lost. It returns when all nodes have answered.
func (m *MinHold) Settle() {
	for _, c := range m.claims {
		c.releaseDispatch.Wait()
	}
	newest := m.newestClaim()
	<-newest.release.Decided()
	m.outcome = newest.releaseOutcome()
	if m.outcome == quorum.Held {
		m.Withdraw()
	}
	close(m.settled)
	for _, c := range m.claims {
		<-c.release.Complete()
		c.registry.untrack(c)
		close(c.gone)
	}
}

// Withdraw deletes the placeholders, and waits until all nodes have answered or failed. It releases the
// lock's own value first, so that a node which gets the original release late finds nothing to replace.
func (m *MinHold) Withdraw() {
	var releases []*broadcast.Broadcast
	for _, c := range m.claims {
		c.mu.Lock()
		m.withdrawn = true
		c.mu.Unlock()
		group := c.registry.group
		original := protocol.ExpireOf(&c.release.Request)
		ofValue := protocol.Release{Key: c.Key(), Value: c.Value(), RepeatFor: original.RepeatFor}
		ofPlaceholder := protocol.Release{Key: c.Key(), Value: original.Placeholder, RepeatFor: max(original.RepeatFor, m.remaining)}
		releases = append(releases, group.NewGather(ofValue.Request()), group.NewGather(ofPlaceholder.Request()))
	}
	for _, release := range releases {
		release.Send()
	}
	for _, release := range releases {
		<-release.Complete()
	}
}

// await returns the error for Unlock. A plain release may count as confirmed by nodes that never had the
// lock. Such nodes keep nobody out, so here a majority must have taken a placeholder.
func (m *MinHold) await(ctx context.Context) error {
	<-m.settled
	c := m.newestClaim()
	if m.outcome != quorum.Won {
		return c.releaseError(ctx, m.outcome)
	}
	group := c.registry.group
	placed := m.countPlaceholders(group.Size())
	if placed < group.Majority() {
		reason := fmt.Errorf("the lock is released, but its MinHold has reached only %d of %d nodes", placed, group.Size())
		return c.unconfirmedError(ctx, reason)
	}
	return nil
}

// countPlaceholders returns the number of nodes that have taken a placeholder.
func (m *MinHold) countPlaceholders(nodeCount int) int {
	count := 0
	for i := range nodeCount {
		tookPlaceholder := func(c *Claim) bool { return c.releaseVote(i) == quorum.Granted }
		if slices.ContainsFunc(m.claims, tookPlaceholder) {
			count++
		}
	}
	return count
}
