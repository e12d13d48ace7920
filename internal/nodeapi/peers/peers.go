// Package peers holds the state that the nodes of one client share.
//
// A [Group] ensures that no server votes as two nodes (R8). A server may be listed twice, or a host name may later
// resolve to another node's server, so every connection that carries votes must first bind its server to its node. An
// [EpochView] collects the epochs (membership records) that the nodes report, from which an empty node gets its MaxTTL
// (R9).
package peers

import (
	"fmt"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// Member stands for one node. Members are compared by their addresses in memory.
type Member struct {
	// Name is the name of the node in errors.
	Name string
	// Timeout is the node timeout.
	Timeout time.Duration
	// MaxProbeDelay is the node's longest pause between two attempts to reconnect after a failed handshake.
	MaxProbeDelay time.Duration
	// OnContested is called in a new goroutine when another node connects to the server that belongs to this
	// node.
	OnContested func(runID string)
}

// Group is the set of nodes of one client.
type Group struct {
	// Epochs is what the nodes have reported about their epochs.
	Epochs *EpochView
	// Layout says whether a hash slot refuses the client.
	Layout LayoutConflict

	// mu guards the fields below.
	mu sync.Mutex
	// bindingsByRunID holds the binding of each server by its run_id.
	bindingsByRunID map[string]*binding
	// forgottenUntil is the latest expiry of a binding that was removed from bindingsByRunID. A server without a
	// binding may have belonged to any node until then.
	forgottenUntil time.Time
}

// expiredBindingLife is how long an expired binding is remembered. It exceeds the time for which a request waits for a
// connection, so that a node which gets its own server back after a stall keeps its votes.
const expiredBindingLife = time.Minute

// binding records which node owns a server. Only the owner may count that server's votes. The binding lasts while
// the owner has a connection to the server, and a little longer.
type binding struct {
	owner *Member
	// ownedSince is a time after which no other node has owned the server. It may be zero if none ever has.
	ownedSince time.Time
	// connections counts the owner's open connections and subscriptions to the server.
	connections int
	// serverRejected is true if the owner's last connection was closed because its handshake failed with a
	// permanent error. The owner's address then still leads to this server.
	serverRejected bool
	// expiresAt is when another node may take over the server, provided that connections is 0.
	expiresAt time.Time
}

func (b *binding) hasExpiredBy(t time.Time) bool { return b.connections == 0 && !t.Before(b.expiresAt) }

// NewGroup returns a Group in which no server is bound yet.
func NewGroup() *Group {
	return &Group{Epochs: NewEpochView(), bindingsByRunID: make(map[string]*binding)}
}

// Bind registers a connection from a node to the server with this run_id, and makes the node that server's owner.
// It returns a time after which no other node has owned the server, or an error if another node owns it now. On a nil
// Group, or if a proxy hides the run_id, Bind does nothing.
func (g *Group) Bind(runID string, member *Member) (ownedSince time.Time, err error) {
	if g == nil || runID == "" {
		return time.Time{}, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	g.forgetBindingsLocked(now.Add(-expiredBindingLife))
	b := g.bindingsByRunID[runID]
	if b == nil {
		b = &binding{owner: member, ownedSince: g.forgottenUntil}
	} else if b.owner != member && b.hasExpiredBy(now) {
		b = &binding{owner: member, ownedSince: now}
	}
	g.bindingsByRunID[runID] = b
	if b.owner == member {
		b.connections++
		return b.ownedSince, nil
	}
	if b.connections > 0 || b.serverRejected {
		go b.owner.OnContested(runID)
		return time.Time{}, fmt.Errorf("%w: %s and %s (run_id %s): list each master only once",
			nodeerror.ErrDuplicate, b.owner.Name, member.Name, runID)
	}
	return time.Time{}, fmt.Errorf(
		"the address points to a server that was recently in use as node %s, so this node cannot vote yet",
		b.owner.Name)
}

// forgetBindingsLocked removes the bindings that have expired by the given time.
func (g *Group) forgetBindingsLocked(expiredBy time.Time) {
	for runID, b := range g.bindingsByRunID {
		if !b.hasExpiredBy(expiredBy) {
			continue
		}
		delete(g.bindingsByRunID, runID)
		if b.expiresAt.After(g.forgottenUntil) {
			g.forgottenUntil = b.expiresAt
		}
	}
}

// Unbind undoes one call of Bind. The node still owns the server for two more node timeouts, and the next owner
// discards votes on older requests. Together that keeps a server from voting for two nodes in one round.
// serverRejected is true if the handshake failed with a permanent error.
func (g *Group) Unbind(runID string, member *Member, serverRejected bool) {
	if g == nil || runID == "" {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.bindingsByRunID[runID]
	b.connections--
	b.serverRejected = serverRejected
	b.expiresAt = time.Now().Add(2 * member.Timeout)
	if serverRejected {
		b.expiresAt = b.expiresAt.Add(2 * member.MaxProbeDelay) // By then the owner's next probe renews the binding.
	}
}
