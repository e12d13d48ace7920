package acquire

import (
	"hash/fnv"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// attemptAndRetryTies implements TryLock. It asks the nodes once. It asks again only after a tie, in which
// simultaneous clients have split the votes so that none has a majority.
func (c *call) attemptAndRetryTies() error {
	var previous broadcast.Tally
	for rounds := 1; ; rounds++ {
		err := c.attemptName()
		refusal := claim.AsRefusal(err)
		if refusal == nil {
			return err
		}
		if tie := c.awaitVotesAndDetectTie(refusal, rounds); !tie {
			return err
		}
		if retry := c.pauseAfterTie(refusal, previous, rounds); !retry {
			return err
		}
		previous = refusal.Tally
	}
}

// awaitVotesAndDetectTie reports whether an attempt failed because simultaneous clients split the votes, and is worth
// repeating. To see every vote, it waits until the nodes have undone the attempt. It then updates refusal with
// those votes.
func (c *call) awaitVotesAndDetectTie(refusal *claim.Refusal, rounds int) bool {
	nodeTimeout := c.settings().NodeTimeout
	// The first two rounds are exempt from the time limit: with a silent node, one tie can take two node timeouts.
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
// the case if a majority of the nodes names the same holder, or if some key was not set just now. A key counts
// as set just now if its remaining TTL is between minFreshTTL and maxFreshTTL. If a client of this library has set it, any
// longer TTL counts too, because that client may want a long lock.
func hasEstablishedHolder(t broadcast.Tally, minFreshTTL, maxFreshTTL time.Duration) bool {
	nodesByHolder := make(map[string]int)
	for i, vote := range t.Votes {
		if vote != quorum.Refused {
			continue
		}
		reply := &t.Replies[i]
		nodesByHolder[reply.Holder]++
		mayBeLong := claim.LooksLikeValue(reply.Holder) || protocol.IsReadersMarker(reply.Holder)
		fresh := minFreshTTL <= reply.Left && (reply.Left <= maxFreshTTL || mayBeLong)
		if !fresh || nodesByHolder[reply.Holder] >= quorum.Majority(len(t.Votes)) {
			return true
		}
	}
	return false
}

// pauseAfterTie waits until this client should try again after clients have split the votes. It returns false
// if the client should give up. previous has the replies to the attempt before this one.
//
// One node breaks the tie: the client that got its vote retries first. The other clients wait until that client
// should have the lock, and then retry too. They must, because clients that use different node addresses or
// TTLs may all have let another go first.
func (c *call) pauseAfterTie(refusal *claim.Refusal, previous broadcast.Tally, rounds int) (retry bool) {
	t := refusal.Tally
	nodeTimeout := c.settings().NodeTimeout
	tieBreaker := tieBreakingNode(c.Group.Nodes, t.Votes, refusal.Bid.Request.Key)
	// The pause is capped, because the function given to WithRetry may return long pauses meant for Lock.
	pause := min(c.settings().Backoff(rounds), nodeTimeout)
	if t.Votes[tieBreaker] == quorum.Granted {
		if rounds == 1 {
			return true
		}
		return c.Group.Sleep(c.ctx, pause) == nil
	}
	// A competing TryLock uses a new value each time. An unchanged value therefore means that the lock is held.
	if rounds > 1 && t.Replies[tieBreaker].Holder == previous.Replies[tieBreaker].Holder {
		return false
	}
	roundDuration := min(c.Group.Clock.Now().Sub(refusal.Bid.Start), nodeTimeout)
	return c.Group.Sleep(c.ctx, roundDuration+pause) == nil
}

// tieBreakingNode returns the index of the node whose vote decides a tie for key. All clients must pick the
// same node, so it is the one with the smallest hash of key and address among those that voted. The locks'
// random values are not hashed, so that a simulation can be replayed.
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
