package acquire

import (
	"hash/fnv"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// try implements TryLock. It makes one round, and further rounds only to break a tie between clients that
// have tried at the same moment and split the votes.
func (c *call) try() error {
	var previous broadcast.Tally
	for rounds := 1; ; rounds++ {
		err := c.attemptName()
		refusal := claim.AsRefusal(err)
		if refusal == nil {
			return err
		}
		if tie := c.confirmTie(refusal, rounds); !tie {
			return err
		}
		if retry := c.pauseAfterTie(refusal, previous, rounds); !retry {
			return err
		}
		previous = refusal.Tally
	}
}

// confirmTie reports whether a refused round was a tie that this call should try to break. To find out, it
// waits for the roll-back, by which time all nodes have voted, and updates the refusal with their votes.
func (c *call) confirmTie(refusal *claim.Refusal, rounds int) bool {
	nodeTimeout := c.settings().NodeTimeout
	// With a silent node one tie can take two node timeouts, so this time limit applies only from the third round.
	tookTooLong := rounds > 2 && time.Since(c.began) >= 2*nodeTimeout
	if tookTooLong || !refusal.HeldByAnother() {
		return false
	}
	ttl := refusal.Bid.Request.TTL
	minFreshTTL := ttl - nodeTimeout
	maxFreshTTL := max(ttl, c.Group.MaxTTL())
	if hasEstablishedHolder(refusal.Tally, minFreshTTL, maxFreshTTL) {
		return false
	}
	if err := c.awaitRollBack(refusal, nil); err != nil {
		return false
	}
	refusal.Tally = refusal.Bid.Tally()
	refusal.Err = refusal.Tally.RoundError()
	return !hasEstablishedHolder(refusal.Tally, minFreshTTL, maxFreshTTL) && refusal.Tally.Count(quorum.Granted) > 0
}

// hasEstablishedHolder reports whether another client holds the lock, and is not merely acquiring it. That is
// so if a majority names the same holder, or if the remaining TTL of a key is outside the given range for
// a key that was set a moment ago.
func hasEstablishedHolder(t broadcast.Tally, minFreshTTL, maxFreshTTL time.Duration) bool {
	nodesByHolder := make(map[string]int)
	for i, vote := range t.Votes {
		if vote != quorum.Refused {
			continue
		}
		reply := &t.Replies[i]
		nodesByHolder[reply.Holder]++
		fresh := minFreshTTL <= reply.Left && reply.Left <= maxFreshTTL
		if !fresh || nodesByHolder[reply.Holder] >= quorum.Majority(len(t.Votes)) {
			return true
		}
	}
	return false
}

// pauseAfterTie waits until this client should try again after a tie, and returns false if it should give up.
// previous is the tally of the round before.
//
// The client that has the vote of the tie-breaking node goes first. The other clients wait until that one
// should have the lock, and then try again too: if they know the nodes by other addresses, or use another
// TTL, it is possible that nobody has gone first.
func (c *call) pauseAfterTie(refusal *claim.Refusal, previous broadcast.Tally, rounds int) (retry bool) {
	t := refusal.Tally
	nodeTimeout := c.settings().NodeTimeout
	tieBreaker := tieBreakingNode(c.Group.Nodes, t.Votes, refusal.Bid.Request.Key)
	// The function of WithRetry may be meant for calls that wait, and return long pauses.
	pause := min(c.settings().Backoff(rounds), nodeTimeout)
	if t.Votes[tieBreaker] == quorum.Granted {
		if rounds == 1 {
			return true
		}
		return c.Group.Sleep(c.ctx, pause) == nil
	}
	// A competing TryLock uses a new value in each round, so an unchanged value belongs to a holder.
	if rounds > 1 && t.Replies[tieBreaker].Holder == previous.Replies[tieBreaker].Holder {
		return false
	}
	roundDuration := min(c.Group.Clock.Now().Sub(refusal.Bid.Start), nodeTimeout)
	return c.Group.Sleep(c.ctx, roundDuration+pause) == nil
}

// tieBreakingNode returns the node whose vote decides a tie for a key. Among the nodes that have voted, it is
// the one with the smallest hash of key and address, so that all clients pick the same. The random values
// play no part, so that a simulation can be replayed.
func tieBreakingNode(nodes []node.Node, votes []quorum.Vote, key string) int {
	best := -1
	var bestHash uint64
	for i, vote := range votes {
		if vote == quorum.Unknown {
			continue
		}
		addr := nodes[i].Addr()
		// WithNodeNames may have given the node a name that other clients do not use.
		if n, ok := nodes[i].(interface{ Target() node.Target }); ok {
			addr = n.Target().Name
		}
		hasher := fnv.New64a()
		_, _ = hasher.Write([]byte(key + " " + addr))
		if hash := hasher.Sum64(); best < 0 || hash < bestHash {
			best = i
			bestHash = hash
		}
	}
	return best
}
