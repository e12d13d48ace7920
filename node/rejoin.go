package node

import (
	"context"

	"github.com/quorumlock/redlock/quorum"
)

// Rejoin does at once what the node otherwise does in the background for a server that does not
// vote. It starts the quarantine of an empty server, and calls Options.Behind if a quarantine is
// over; behind is true then. Call it after all Peers have had their Check. It sends nothing if
// that found the server voting, or did not reach it.
func (r *Redis) Rejoin(ctx context.Context) (behind bool) {
	if !r.needsRejoin() {
		return false
	}
	r.wanted.Store(true)
	reply := r.watchNow(ctx)
	if reply.Err == errNew { // The next request makes a new connection, which starts the quarantine.
		reply = r.watchNow(ctx)
	}
	return reply.Behind
}

// needsRejoin reports whether the server has answered and does not vote. An empty one counts
// only if a majority votes. Otherwise the fleet may be new, and must stay fit for Bootstrap.
func (r *Redis) needsRejoin() bool {
	h := r.fleet
	h.mu.Lock()
	defer h.mu.Unlock()
	if own, hasEpoch := h.reports[r]; hasEpoch {
		return !own.votes
	}
	voters := 0
	for _, report := range h.reports {
		if report.votes {
			voters++
		}
	}
	return h.empty[r] && 2*voters > r.rules.N
}

// watchNow sends a watch, and waits for the reply until ctx ends.
func (r *Redis) watchNow(ctx context.Context) Reply {
	replies := make(chan Reply, 1)
	r.Send(Request{Op: watch, Other: r.admitFlag()}, func(reply Reply) { replies <- reply })
	select {
	case reply := <-replies:
		return reply
	case <-ctx.Done():
		return Reply{Vote: quorum.Unknown, Err: ErrTimeout}
	}
}
