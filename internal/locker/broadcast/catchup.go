package broadcast

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// explanation is an error that says why a node cannot catch up, with the time at which that was found.
type explanation struct {
	err     error
	foundAt time.Time
}

// ExplainCatchUp has err replace the error with which node i says that it must catch up. The node cannot say what keeps
// it from that, since only a client sees the other nodes.
func (g *Group) ExplainCatchUp(i int, err error) {
	g.explanationByNode.Store(i, explanation{err: err, foundAt: time.Now()})
}

// explainedError returns the error of a reply of node i, or else a recent explanation for it.
func (g *Group) explainedError(i int, reply *protocol.Reply) error {
	if !reply.Behind {
		return reply.Err
	}
	stored, _ := g.explanationByNode.Load(i)
	// An older explanation may be about an earlier quarantine.
	if latest, ok := stored.(explanation); ok && time.Since(latest.foundAt) < g.Settings.MinQuarantine {
		return latest.err
	}
	return reply.Err
}
