package fleet

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/event"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

const (
	// settleGrace is how long a quarantine must have been over before a node may vote although too few other
	// nodes have reported their counters. The node measures this time itself, since a client may not live
	// that long.
	settleGrace = 500 * time.Millisecond

	// maxTokenLead is how far a token may be ahead of its node's clock. A node lowers a higher proposal to
	// this bound (guard.lua).
	maxTokenLead = time.Minute
)

// settle is the catch-up job of node i. It gives the node a token floor, above which its tokens must stay,
// and tells it the MaxTTL and how long its quarantine must last. If the quarantine turns out not to be over
// yet, a later job completes the catch-up.
//
// Normally the floor is at least the highest counter of the other nodes. Their counters are read after the
// quarantine has ended, or else a token could repeat. They must be read from so many voting nodes that every
// majority without node i includes one of them. The MaxTTL and the length of the quarantine come from the
// same voting nodes. The other nodes get four node timeouts to answer.
//
// If too few nodes vote, as after a majority has lost its data or in a fleet of one node, the floor is
// computed from the clocks of the nodes instead. A client that reaches fewer nodes than a lock needs leaves
// that step to other clients, which may reach more.
func (a *Admin) settle(i int) {
	answerDeadline := time.Now().Add(4 * a.group.Settings.NodeTimeout)
	for {
		plan, ok := a.planSettle(i)
		if !ok {
			return
		}
		waitsForAnswers := plan.tooFewVoters && !plan.allAnswered && time.Now().Before(answerDeadline)
		if !waitsForAnswers {
			vote := a.askNode(i, plan.request.Request()).Vote
			if vote == quorum.Granted {
				a.reportSettled(i, plan)
				return
			}
			// The node cannot be reached, or it has refused because it is in quarantine again.
			if vote == quorum.Unknown || !plan.tooFewVoters {
				return
			}
		}
		if time.Now().After(answerDeadline.Add(2 * settleGrace)) {
			return
		}
		// The pause is long, because each pass asks all nodes, and after a restart of the whole fleet
		// there is one job for each node.
		pause := min(max(a.group.Settings.NodeTimeout, settleGrace/10), settleGrace/2)
		if err := a.group.Sleep(context.Background(), pause); err != nil {
			return
		}
	}
}

// settlePlan is a Settle request, together with how many other nodes have contributed to it.
type settlePlan struct {
	request protocol.Settle

	// voters is the number of other nodes that vote and have reported their counters.
	voters int

	// tooFewVoters is true if some majority includes none of the voters, so that the floor comes from clocks.
	// It is false in a fleet of one node, which has no other nodes to wait for.
	tooFewVoters bool

	// allAnswered is true if every other node has answered, so that waiting would bring no more voters.
	allAnswered bool
}

// planSettle reads node i and the other nodes, and makes the Settle request for node i. It returns false
// if this client should leave the node alone.
func (a *Admin) planSettle(i int) (settlePlan, bool) {
	surveyReply := a.askNode(i, protocol.Survey{Pattern: "*"}.Request())
	if surveyReply.Vote == quorum.Unknown {
		// The next round, or the node's own periodic check, starts another job when the node is back.
		return settlePlan{}, false
	}
	survey := protocol.SurveyReplyOf(&surveyReply)
	nodeCount := a.group.Size()
	others := a.readOtherNodes(i)
	plan := settlePlan{
		voters:       others.voters,
		tooFewVoters: nodeCount > 1 && others.voters < a.requiredVoters(),
		allAnswered:  others.answered == nodeCount-1,
	}
	latestClock := max(others.latestClock, survey.Now)
	req := protocol.Settle{
		Floor:            max(others.highestCounter, latestClock),
		SurveyedAt:       survey.Now,
		SurveyedMaxTTL:   survey.MaxTTL,
		ClientUnixMillis: uint64(time.Now().UnixMilli()),
	}
	req.MaxTTL, req.MinQuarantine = longestTTLs(others.marks, isVoter)
	if plan.tooFewVoters || nodeCount == 1 {
		own := a.readNode(i)
		if own.CaughtUp {
			// Another client has settled the node first, and may have reached more of the others.
			return settlePlan{}, false
		}
		others.marks[i] = own
		req.Floor = floorFromClocks(latestClock, max(others.highestCounter, own.HighestCounter))
		// Without enough voters, the quarantine is the longest that any node knows of.
		maxTTL, longestLock := longestTTLs(others.marks, isAnyNode)
		req.MaxTTL = cmp.Or(req.MaxTTL, maxTTL)
		req.MinQuarantine = longestLock
	}
	req.MinQuarantine = max(req.MinQuarantine, a.group.Settings.MinQuarantine)
	if plan.tooFewVoters {
		if others.reachable+1 < a.group.Majority() {
			return settlePlan{}, false
		}
		req.Grace = settleGrace
	}
	plan.request = req
	return plan, true
}

// readNode sends a Mark request to node i, and waits for the reply.
func (a *Admin) readNode(i int) protocol.MarkReply {
	reply := a.askNode(i, protocol.Mark{}.Request())
	return protocol.MarkReplyOf(&reply)
}

// requiredVoters returns how many other nodes it takes to intersect every majority.
func (a *Admin) requiredVoters() int { return a.group.Size() - a.group.Majority() + 1 }

// reportSettled raises this Locker's token proposals above the floor of node i, and emits NodeSettled.
func (a *Admin) reportSettled(i int, plan settlePlan) {
	floor := plan.request.Floor
	a.tokens.Observe(floor)
	e := event.Event{Kind: event.NodeSettled, Node: a.group.Nodes[i].Addr(), Token: floor}
	if plan.tooFewVoters {
		e.Err = fmt.Errorf(
			"%d of the other nodes could be asked for their tokens, %d are needed: that tokens rise rests on the clocks of the nodes here",
			plan.voters, a.requiredVoters())
	}
	a.group.Settings.Events.Emit(context.Background(), e)
}

// otherNodes sums up what all nodes but one have answered to a Mark request.
type otherNodes struct {
	marks          []protocol.MarkReply
	highestCounter uint64

	// latestClock is the latest time that any of the nodes has reported, in microseconds.
	latestClock uint64

	// voters counts the nodes that vote, which means that they have caught up themselves.
	voters int

	// answered counts the nodes that have answered, whether or not they vote.
	answered int

	// reachable counts the nodes that have answered or have reported a permanent fault, such as a missing right.
	reachable int
}

// readOtherNodes sends a Mark request to every node except node i, and waits for all replies.
func (a *Admin) readOtherNodes(i int) otherNodes {
	skip := make([]quorum.Vote, a.group.Size())
	skip[i] = quorum.Unknown
	b := a.group.NewGather(protocol.Mark{}.Request())
	b.SendWith(broadcast.Delivery{KnownVotes: skip})
	<-b.Complete()

	t := b.Tally()
	others := otherNodes{
		voters:   t.Count(quorum.Granted),
		answered: a.group.Size() - t.Count(quorum.Unknown),
	}
	others.reachable = others.answered
	for _, reply := range t.Replies {
		mark := protocol.MarkReplyOf(&reply)
		others.marks = append(others.marks, mark)
		others.highestCounter = max(others.highestCounter, mark.HighestCounter)
		others.latestClock = max(others.latestClock, mark.Now)
		if reply.Permanent && reply.Sent {
			others.reachable++
		}
	}
	return others
}

func isVoter(mark protocol.MarkReply) bool { return mark.CaughtUp }

func isAnyNode(protocol.MarkReply) bool { return true }

// longestTTLs returns the largest MaxTTL in the included replies to a Mark request, and the longest TTL
// that a lock on those nodes may have. The two differ for a while after the MaxTTL has been lowered.
func longestTTLs(marks []protocol.MarkReply, include func(protocol.MarkReply) bool) (maxTTL, longestLock time.Duration) {
	for _, mark := range marks {
		if include(mark) {
			maxTTL = max(maxTTL, mark.MaxTTL)
			longestLock = max(longestLock, mark.LongestTTL)
		}
	}
	return maxTTL, longestLock
}

// floorFromClocks returns a token floor for nodes whose earlier tokens nobody can report. Both arguments
// are in microseconds. If the clocks agree, the floor is above every token given so far, because no token
// is more than maxTokenLead ahead of its node's clock (R10).
func floorFromClocks(latestClock, highestCounter uint64) uint64 {
	lead := uint64(maxTokenLead.Microseconds())
	if highestCounter <= latestClock+lead {
		return latestClock + lead
	}
	// Some clock has been ahead, so the lost tokens may be above highestCounter too. The allowance for them
	// grows with the excess. Adding a whole lead for an excess of one millisecond would put the tokens two
	// minutes ahead of the clocks, above any floor that could follow a later loss of all data.
	excess := highestCounter - (latestClock + lead)
	return highestCounter + min(excess, lead)
}
