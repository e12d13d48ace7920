package node

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// MaxTTL is the MaxTTL of the fleet, as a node of the Peers has last said it; before that, it
// is the one of the Rules. It is what an empty node is given until it learns better. No vote
// rests on it, since each node has its own.
func (r *Redis) MaxTTL() time.Duration {
	if d := r.maxTTL.Load(); d != 0 {
		return time.Duration(d)
	}
	return r.rules.MaxTTL
}

// learn takes the MaxTTL that the node has said. That of a node which does not vote may be
// old or a guess, and counts only if nothing is known.
func (r *Redis) learn(reply *Reply) {
	if reply.Vote == quorum.Granted {
		r.maxTTL.Store(int64(reply.MaxTTL))
	} else {
		r.maxTTL.CompareAndSwap(0, int64(reply.MaxTTL))
	}
}

// mayAdmit reports whether the node gets an epoch if it has none. That takes a MaxTTL: the
// fleet's, or the client's own if most of the nodes are empty. A client that has heard too few
// would shut out others with its guess, and could not lock anyway.
func (r *Redis) mayAdmit() bool {
	if p := r.peers; p != nil && r.maxTTL.Load() == 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		return r.wanted.Load() && 2*len(p.empty) > r.rules.N
	}
	return r.wanted.Load()
}

func (p *Peers) sawEmpty(r *Redis) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.empty[r] = true
	}
}

// TooLong is the error for a TTL above the MaxTTL of the fleet.
func TooLong(ttl, maxTTL time.Duration) error {
	return fmt.Errorf("%w: a TTL or Lease of %v is above the MaxTTL of %v that the nodes have: take a shorter one, or run redlock init --max-ttl %v",
		ErrClientConfig, ttl, maxTTL, ttl)
}
