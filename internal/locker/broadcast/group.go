// Package broadcast sends one request to all nodes, and counts their votes.
//
// A [Group] is the set of nodes of one Locker. A [Broadcast] sends its request to every node and records each reply in
// a [quorum.Round], which decides the outcome as early as possible. Replies that arrive after the decision are still
// recorded. A caller waits for the decision or for all replies, and then reads a [Tally]: a snapshot of the replies,
// which also converts them into a user-facing error.
//
// A broadcast has no goroutine of its own. Its code runs in the goroutines that deliver the replies, and a node may
// deliver a reply before its Send returns. Callers must therefore hold no mutex while they send a broadcast.
package broadcast

import (
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/quorum"
)

// Group holds the nodes of one Locker, and everything else that a broadcast to them needs. Its exported
// fields do not change after the Locker has been made.
type Group struct {
	Nodes     []nodeapi.Node
	Settings  *settings.Locker
	Clock     *bootclock.Clock
	Admission *admission.Limiter

	// Closing is closed when the Locker's Close begins.
	Closing <-chan struct{}

	// NewNodeError makes a *redlock.NodeError. Internal packages cannot import that type, which is declared in the
	// public package so that it is documented there.
	NewNodeError func(addr string, err error) error

	// explanationByNode maps the index of a node to the latest explanation that ExplainCatchUp was given for it.
	explanationByNode sync.Map
}

// Size returns the number of nodes.
func (g *Group) Size() int { return len(g.Nodes) }

// Majority returns the number of nodes that make a majority.
func (g *Group) Majority() int { return quorum.Majority(len(g.Nodes)) }

// NodeError returns err with the name of node i.
func (g *Group) NodeError(i int, err error) error { return g.NewNodeError(g.Nodes[i].Addr(), err) }

// MaxTTL returns the MaxTTL of the fleet as the nodes last reported it.
func (g *Group) MaxTTL() time.Duration { return g.Nodes[0].MaxTTL() }

// ReconnectNow has each node without a connection, or with a silent one, begin a new one. A lock is about to expire (R7).
func (g *Group) ReconnectNow() {
	for _, n := range g.Nodes {
		n.ReconnectNow()
	}
}

// ProbeUrgently has the nodes that refuse connections probed often for a while. Somebody needs a majority (R7).
func (g *Group) ProbeUrgently() {
	for _, n := range g.Nodes {
		n.ProbeUrgently()
	}
}
