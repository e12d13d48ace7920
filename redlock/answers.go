package redlock

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// hear takes the reply of node i, and tells the round and the claims.
func (q *question) hear(i int, reply node.Reply) {
	now := q.l.clock.now()
	q.mu.Lock()
	if q.replies == nil && (reply.Vote != quorum.Granted || q.claims == nil && q.releases == nil) {
		q.replies = make([]node.Reply, len(q.l.nodes))
	}
	if q.replies != nil {
		q.replies[i] = reply
	}
	decided := q.round.Reply(i, reply.Vote, now).Decided
	unsent := !reply.Sent && q.req.Op != node.Resume // there the old value may be left, and a release must not pass for done
	var again []*claim
	for _, c := range q.claims {
		if c.seats.Hear(q.bid, i, quorum.Answer{Vote: reply.Vote, Token: reply.Token, Repaired: reply.Repaired, Unsent: unsent}) {
			again = append(again, c)
		}
		if q.round.Outcome() == quorum.Won {
			c.seats.Won(q.bid)
		}
	}
	q.missing--
	if q.heard != nil {
		q.heard(i, reply)
	}
	complete := q.missing == 0 && q.complete != nil
	if complete {
		close(q.complete)
	}
	if decided {
		close(q.decided)
	}
	if q.quorate != nil && (decided || q.majorityVoted()) {
		closeOnce(q.quorate)
	}
	q.mu.Unlock()

	for _, c := range again {
		c.releaseAgain(i)
	}
	if decided && q.then != nil {
		q.then(q)
	}
	if reply.Behind && q.claims != nil {
		q.l.catchUp(i)
	}
	if complete && q.releases != nil {
		q.l.forget(q.releases)
	}
}

// majorityVoted reports whether a majority has granted or refused. q.mu is held.
func (q *question) majorityVoted() bool {
	voted := 0
	for i := range q.l.nodes {
		if vote := q.round.Vote(i); vote == quorum.Granted || vote == quorum.Refused {
			voted++
		}
	}
	return voted >= quorum.Majority(len(q.l.nodes))
}

// closeOnce closes a channel unless it is closed. A mutex must keep its callers apart.
func closeOnce(c chan struct{}) {
	select {
	case <-c:
	default:
		close(c)
	}
}

// tally is a copy of all that a question has at one moment.
type tally struct {
	nodes   []node.Node
	outcome quorum.Outcome
	votes   []quorum.Vote // by node
	replies []node.Reply  // by node; zero if none has come, and maybe for a grant to a claim
	tooLong error         // if the TTL is above the MaxTTL of the fleet
}

func (q *question) tally() tally {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.l.nodes)
	t := tally{q.l.nodes, q.round.Outcome(), make([]quorum.Vote, n), make([]node.Reply, n), q.tooLong()}
	copy(t.replies, q.replies)
	for i := range t.votes {
		t.votes[i] = q.round.Vote(i)
	}
	return t
}

// count is the number of nodes that voted v.
func (t tally) count(v quorum.Vote) int {
	return count(t.votes, func(vote *quorum.Vote) bool { return *vote == v })
}

// unsent reports whether no majority could even be asked, since too many nodes are left out.
func (t tally) unsent() bool {
	return !majority(t.replies, func(r *node.Reply) bool { return r.Err == nil || r.Sent })
}

// broken reports whether so many nodes have a permanent fault that no majority is left.
func (t tally) broken() bool {
	return t.tooLong != nil || !majority(t.replies, func(r *node.Reply) bool { return !r.Permanent })
}

// nodeErrors returns an error for each node that could not vote. A request that was
// withdrawn after the decision is not an error.
func (t tally) nodeErrors() []error {
	var errs []error
	for i, reply := range t.replies {
		if reply.Err != nil && reply.Err != node.ErrWithdrawn {
			errs = append(errs, &NodeError{t.nodes[i].Addr(), reply.Err})
		}
	}
	return errs
}

// silent reports whether so many nodes had no vote that no majority is left.
func (t tally) silent() bool {
	return len(t.votes)-t.count(quorum.Unknown) < quorum.Majority(len(t.votes))
}

// explain is an error of this kind, with a reason and the errors of the nodes.
func (t tally) explain(kind error, format string, args ...any) error {
	return detail(kind, append([]error{fmt.Errorf(format, args...)}, t.nodeErrors()...)...)
}

// noQuorum is the error of a round that too few nodes answered.
func (t tally) noQuorum() error {
	if t.tooLong != nil {
		return t.tooLong
	}
	return t.explain(ErrNoQuorum, "%d of %d nodes did not vote, %d must", len(t.nodeErrors()), len(t.votes), quorum.Majority(len(t.votes)))
}

// err is the error of a round that gave no lock.
func (t tally) err() error {
	switch t.outcome {
	case quorum.Held:
		return detail(ErrHeld, t.nodeErrors()...)
	case quorum.Late, quorum.Won:
		return detail(ErrNoQuorum, append(t.nodeErrors(), errors.New("a majority did not come within the lock's validity"))...)
	}
	return t.noQuorum()
}

// untilFree is the time after which so many keys of the present holders have expired that
// a majority could be had.
func (t tally) untilFree() time.Duration {
	need := quorum.Majority(len(t.votes)) - t.count(quorum.Granted)
	var left []time.Duration
	for i, vote := range t.votes {
		if r := t.replies[i]; vote == quorum.Refused && (r.Holder != "" || r.Now > 0) && r.Left >= 0 { // a look at slots names no holder
			left = append(left, r.Left)
		}
	}
	if need < 1 || need > len(left) {
		return never // not known: WithRetry decides
	}
	slices.Sort(left)
	return left[need-1] + time.Millisecond // the time left was rounded down
}

// untilVotes is how long so many nodes are in quarantine that there can be no majority.
func (t tally) untilVotes() time.Duration {
	var left []time.Duration
	for i, vote := range t.votes {
		if r := t.replies[i]; vote == quorum.Unknown && errors.Is(r.Err, node.ErrQuarantine) {
			left = append(left, r.Left)
		}
	}
	missing := quorum.Majority(len(t.votes)) - (len(t.votes) - len(left))
	if missing < 1 || left == nil {
		return 0
	}
	slices.Sort(left)
	return left[missing-1]
}

func count[T any](all []T, is func(*T) bool) (n int) {
	for i := range all {
		if is(&all[i]) {
			n++
		}
	}
	return n
}

// majority reports whether something is true of a majority of the nodes.
func majority[T any](nodes []T, is func(*T) bool) bool {
	return count(nodes, is) >= quorum.Majority(len(nodes))
}
