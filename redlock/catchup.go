package redlock

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// catchUp lets a node vote again after its quarantine. Before that, the node must learn a
// number that its tokens have to stay above, and the MaxTTL. One job per node is enough. done is closed
// when the job ends.
func (l *Locker) catchUp(i int) (done chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if done = l.catching[i]; l.closed || done != nil {
		return done
	}
	done = make(chan struct{})
	l.catching[i] = done
	l.jobs.Go(func() {
		l.settle(i)
		l.mu.Lock()
		delete(l.catching, i)
		l.mu.Unlock()
		close(done)
	})
	return done
}

// rejoin is called by a new Locker. It starts the quarantine of nodes that have lost their data,
// and lets those catch up whose quarantine is over. Locks do both too, but in the background: a
// program that exits after one lock would never finish either.
func (l *Locker) rejoin() {
	ctx, cancel := context.WithTimeout(context.Background(), 8*l.cfg.nodeTimeout)
	defer cancel()
	var nodes sync.WaitGroup
	for i, n := range l.own {
		nodes.Go(func() {
			if behind := n.Rejoin(ctx); !behind {
				return
			}
			l.mu.Lock()
			done := l.catching[i] // The node has started this job, through Options.Behind.
			l.mu.Unlock()
			if done != nil {
				_ = await(ctx, l, done) // If the time is up, the job goes on in the background.
			}
		})
	}
	nodes.Wait()
}

// caughtUp is called after a round. If the round was lost only because nodes have to
// catch up, caughtUp waits for them and returns true: another round may win. So a caller
// that makes only one round gets a lock too. over, which may be nil, ends that wait.
func (l *Locker) caughtUp(ctx context.Context, t tally, over <-chan time.Time) bool {
	behind, out := 0, t.count(quorum.Refused)+t.count(quorum.Unknown)
	for _, reply := range t.replies {
		if reply.Behind {
			behind++
		}
		if reply.Behind || reply.Err == node.ErrWithdrawn { // the round was lost before that node was asked
			out--
		}
	}
	if behind == 0 || len(t.votes)-out < quorum.Majority(len(t.votes)) {
		return false
	}
	for i, reply := range t.replies {
		if reply.Behind && awaitUntil(ctx, l, l.catchUp(i), over) != nil {
			return false
		}
	}
	return true
}

const (
	// grace is how long a quarantine must have been over before a node goes on without
	// enough of the others. The node measures this time, since a client may not live that
	// long.
	grace = 500 * time.Millisecond
	// lead is how far a token may be ahead of the clock of its node. A higher proposal is
	// reduced to that, see cap in guard.lua.
	lead = time.Minute
)

// settle lets node i vote again. It reads the highest counters of the other nodes, and
// stores a larger number on node i as its floor: the number that its tokens stay above.
// It reads them after the quarantine has ended, or a token could repeat. It needs so many
// nodes that have caught up themselves that every majority without node i contains one of
// them. The others get four node timeouts to answer. From the same nodes it takes the MaxTTL,
// and how long the quarantine must have been: if that is not over yet, another job follows.
//
// If there are too few, as after a majority lost its data or in a fleet of one node, the floor
// is computed from the clocks of the nodes. The quarantine is then the longest that any node
// knows of. A client that reaches fewer nodes than a lock needs leaves this to others, who may
// hear more.
func (l *Locker) settle(i int) {
	n := len(l.nodes)
	need := n - quorum.Majority(n) + 1
	patience := time.Now().Add(4 * l.cfg.nodeTimeout)
	for {
		own := l.askOne(i, node.SurveyFor("*"))
		if own.Vote == quorum.Unknown {
			return // not reachable: the next acquire, or the node's own check, starts another job
		}
		others := l.marks(i)
		req := node.SettleAbove(max(others.top, others.clock, own.Now), own.Now)
		short := others.ready < need && n > 1
		req.TTL, req.Quarantine = others.longest(true)
		if own.MaxTTL != 0 {
			req.Next = strconv.FormatInt(own.MaxTTL.Milliseconds(), 10)
		}
		if short || n == 1 {
			self := l.askOne(i, l.mark(i))
			if self.Vote == quorum.Granted {
				return // another client was quicker, and may have heard more of the others
			}
			others.replies[i] = self
			req.Token = floorByClocks(max(others.clock, own.Now), max(others.top, self.Token))
			var known time.Duration
			known, req.Quarantine = others.longest(false)
			req.TTL = cmp.Or(req.TTL, known)
		}
		req.Quarantine = max(req.Quarantine, l.cfg.minQuarantine)
		if short && others.reached+1 < quorum.Majority(n) {
			return
		}
		if short {
			req.Live = grace
		}
		vote := quorum.Refused
		if !short || others.heard == n-1 || !time.Now().Before(patience) {
			vote = l.askOne(i, req).Vote
		}
		if vote == quorum.Granted {
			l.settled(i, req.Token, others.ready, need)
			return
		}
		if vote == quorum.Unknown || !short || time.Now().After(patience.Add(2*grace)) {
			return // not reachable, or in quarantine again
		}
		// Each pass asks all nodes, and after a restart of all there is such a job for each of them.
		pause := min(max(l.cfg.nodeTimeout, grace/10), grace/2)
		if l.idle(context.Background(), pause) != nil {
			return
		}
	}
}

// floorByClocks returns a floor for nodes whose earlier tokens nobody can tell. clock is the
// latest clock of the nodes, and top their highest counter, both in µs. The floor is above every
// token given so far if the clocks agree, since no token is more than lead ahead of them. (R10)
func floorByClocks(clock, top uint64) uint64 {
	ahead := uint64(lead.Microseconds())
	if top <= clock+ahead {
		return clock + ahead
	}
	// Some clock was faster, and the tokens that are lost may be above top too. The allowance for
	// them grows with the excess. A whole lead for an excess of a millisecond would put the
	// tokens two minutes ahead, above any floor that could follow a total loss.
	excess := top - (clock + ahead)
	return top + min(excess, ahead)
}

func (l *Locker) settled(i int, floor uint64, ready, need int) {
	l.sees(floor)
	e := Event{Kind: NodeSettled, Node: l.nodes[i].Addr(), Token: floor}
	if ready < need && len(l.nodes) > 1 {
		e.Err = fmt.Errorf("%d of the other nodes could be asked for their tokens, %d are needed: that tokens rise rests on the clocks of the nodes here", ready, need)
	}
	l.emit(context.Background(), e)
}

// barred reports whether node i is known to have had no vote since it forgot its locks. One
// answer from after since will do for all the locks of a set.
func (l *Locker) barred(i int, since time.Time) bool {
	type answer struct {
		at     time.Time
		barred bool
	}
	if last, ok := l.bars.Load(i); ok && last.(answer).at.After(since) {
		return last.(answer).barred
	}
	a := answer{at: l.clock.now()}
	a.barred = l.cfg.guard && l.askOne(i, l.mark(i)).Vote == quorum.Refused
	l.bars.Store(i, a)
	return a.barred
}

func (l *Locker) mark(int) node.Request { return node.Request{Op: node.Mark, TTL: l.cfg.ttl} }

// askOne asks one node and waits for its answer.
func (l *Locker) askOne(i int, req node.Request) node.Reply {
	replies := make(chan node.Reply, 1)
	l.nodes[i].Send(req, func(reply node.Reply) { replies <- reply })
	return <-replies
}

// marks sums up what the other nodes say to a node that catches up.
type marks struct {
	reached int    // nodes that can be reached, also if they cannot answer for want of a right
	heard   int    // nodes that answered
	ready   int    // nodes that have caught up themselves
	top     uint64 // the highest counter of all
	clock   uint64 // the latest clock, in µs
	replies []node.Reply
}

// longest returns the longest MaxTTL of the nodes, or only of those that vote, and the longest
// TTL that a lock on them may have.
func (m *marks) longest(voters bool) (maxTTL, lock time.Duration) {
	for _, r := range m.replies {
		if !voters || r.Vote == quorum.Granted {
			maxTTL, lock = max(maxTTL, r.MaxTTL), max(lock, r.Left)
		}
	}
	return maxTTL, lock
}

// marks asks all nodes but i.
func (l *Locker) marks(i int) (m marks) {
	q, known := l.newPoll(l.mark(i)), make([]quorum.Vote, len(l.nodes))
	known[i] = quorum.Unknown
	q.ask(known)
	<-q.complete
	t := q.tally()
	for _, reply := range t.replies {
		m.top, m.clock = max(m.top, reply.Token), max(m.clock, reply.Now)
		if reply.Permanent && reply.Sent {
			m.reached++
		}
	}
	m.replies, m.ready = t.replies, t.count(quorum.Granted)
	m.heard = len(t.votes) - t.count(quorum.Unknown)
	m.reached += m.heard
	return m
}
