package node

import (
	"cmp"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// heard is what the nodes of one client have said of the MaxTTL. No vote rests on it, since
// each node has its own.
type heard struct {
	maxTTL atomic.Int64

	mu      sync.Mutex
	voted   bool              // it is from a node that votes
	empty   map[*Redis]bool   // nodes that were found without an epoch
	reports map[*Redis]report // the latest of each node that had an epoch
}

// report is what a node with an epoch has said of itself. It outlives the node's data: after
// a total loss, only clients can tell that locks from before a lowering of MaxTTL may be held.
type report struct {
	at      time.Time
	votes   bool
	longest time.Duration // the longest TTL that a lock on the node may have
}

func newHeard() *heard {
	return &heard{empty: make(map[*Redis]bool), reports: make(map[*Redis]report)}
}

// longestLock returns the longest TTL that a lock in the fleet may have, as far as the nodes
// have said. It is 0 if none has.
func (h *heard) longestLock() (longest time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, report := range h.reports {
		longest = max(longest, report.longest)
	}
	return longest
}

// learnFrom takes the reply to a watch, an admit or a Mark.
func (r *Redis) learnFrom(reply Reply) {
	r.learn(reply.MaxTTL, reply.Vote == quorum.Granted)
	if reply.MaxTTL == 0 {
		return
	}
	h := r.fleet
	h.mu.Lock()
	defer h.mu.Unlock()
	// The report of a node that is gone must not prolong quarantines for ever. It is dropped
	// only when another node reports, since that one would know of a lock that is still renewed.
	maps.DeleteFunc(h.reports, func(_ *Redis, old report) bool { return time.Since(old.at) > old.longest })
	h.reports[r] = report{at: time.Now(), votes: reply.Vote == quorum.Granted, longest: reply.Left}
}

// MaxTTL is the MaxTTL of the fleet, as the Peers have last heard it; before that, it is
// Rules.MaxTTL. An empty node uses it until it has asked the others.
func (r *Redis) MaxTTL() time.Duration {
	return cmp.Or(time.Duration(r.fleet.maxTTL.Load()), r.rules.MaxTTL)
}

// learn takes the MaxTTL that the node has said; 0 if it has none. That of a node which does not
// vote may be old. Then the longest counts, as for a node that catches up.
func (r *Redis) learn(maxTTL time.Duration, votes bool) {
	h := r.fleet
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case maxTTL == 0:
		h.empty[r] = true
	case votes || !h.voted && int64(maxTTL) > h.maxTTL.Load():
		h.maxTTL.Store(int64(maxTTL))
		h.voted = votes
	}
}

// mayAdmit reports whether the node gets an epoch if it has none. That takes a MaxTTL: the
// fleet's, or the client's own if most of the nodes are empty. A client that has heard too few
// would shut out others with its guess, and could not lock anyway.
func (r *Redis) mayAdmit() bool {
	h := r.fleet
	h.mu.Lock()
	defer h.mu.Unlock()
	return r.wanted.Load() && (r.peers == nil || h.maxTTL.Load() != 0 || 2*len(h.empty) > r.rules.N)
}

// TooLong is the error for a TTL above the MaxTTL of the fleet.
func TooLong(ttl, maxTTL time.Duration) error {
	return fmt.Errorf("%w: a TTL or Lease of %v is above the MaxTTL of %v that the nodes have: take a shorter one, or run redlock init --max-ttl %v",
		ErrClientConfig, ttl, maxTTL, ttl)
}
