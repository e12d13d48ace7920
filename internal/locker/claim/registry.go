// Package claim tracks one random lock value on the nodes, from the first request that may set it until its release.
//
// A [Claim] represents that value for one key. It can outlive its lock, because a node may reply late, and it exists
// even if its round fails, because a minority may have granted the request. A [quorum.Claim] records which nodes may
// store the value.
//
// # Lifecycle
//
//  1. [Registry.New] creates the claim, and [Registry.Track] makes Close wait for its release.
//  2. A [Bid] is a broadcast that sets or extends the value (bid.go). If it succeeds, [Bid.Confirm] ensures that a
//     majority has the same fencing token (fence.go) and that validity remains (confirm.go). The renewals of many
//     claims are sent together, as a bundle (bundle.go).
//  3. While the lock is held, the claim's inbox collects the nodes' messages about it (inbox.go). After a handoff, and
//     with WithRevocation, it starts before the lock is held.
//  4. [Claim.Release] deletes the value from every node that may store it, or hands the key off to a waiter
//     (release.go). During a MinHold it replaces the value with a placeholder, which has no holder and expires with the
//     MinHold (minhold.go). outcome.go evaluates the replies. The lock's earlier values are released too (predecessors.go).
//  5. If the release fails on so many nodes that the lock stays unavailable, the Registry tracks the release as "owed"
//     until they confirm it (owed.go).
//
// A stored value is a lock value that the application keeps instead of the lock's handle. It gets a new claim for each
// call that extends or releases it (stored.go).
//
// # Locking
//
// One mutex guards a claim, its broadcasts, its inbox and the resulting held lock. The claims of a multi-lock share one
// mutex, as do the two claims of a Downgrade. Methods whose names end in Locked require that mutex. A node may reply
// before its Send returns, so nothing is sent while the mutex is held.
package claim

import (
	"maps"
	"slices"
	"sync"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/tokens"
)

// Registry makes the Claims of one Locker, each of which tracks one lock value. It remembers those whose values
// may still be on the nodes.
type Registry struct {
	group         *broadcast.Group
	tokens        *tokens.Proposer
	fleet         *fleet.Admin
	subscriptions *subscriptions.Manager

	// mu guards the fields below. It may be taken while the mutex of a claim is held.
	mu      sync.Mutex
	tracked map[*Claim]struct{}

	// owedByValue has the releases that have failed and are still owed.
	owedByValue map[string]owedRelease

	// isPruneScheduled is true while a timer is set that prunes owedByValue.
	isPruneScheduled bool

	// warnedDataKeys has the keys that WarnOfDataKey has logged. It has its own mutex.
	warnedDataKeys keySet
}

// NewRegistry makes a Registry without claims.
func NewRegistry(group *broadcast.Group, proposer *tokens.Proposer, admin *fleet.Admin, subs *subscriptions.Manager) *Registry {
	return &Registry{
		group:         group,
		tokens:        proposer,
		fleet:         admin,
		subscriptions: subs,
		tracked:       make(map[*Claim]struct{}),
		owedByValue:   make(map[string]owedRelease),
	}
}

// Track remembers claims until they are released, so that Close can wait for their release. It returns
// false if the Locker is closed. Nothing may then be sent for these claims.
func (r *Registry) Track(claims ...*Claim) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.group.Closed() {
		return false
	}
	for _, c := range claims {
		r.tracked[c] = struct{}{}
	}
	return true
}

func (r *Registry) untrack(c *Claim) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.tracked, c)
}

// Tracked returns the claims that are not released yet. Once the Locker is closed, no others are added.
func (r *Registry) Tracked() []*Claim {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.tracked))
}
