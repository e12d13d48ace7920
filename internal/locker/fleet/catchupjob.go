package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

const (
	// extraWaitIfTooFewVoters is an extra wait after a node's quarantine. It applies if too few other nodes have
	// reported their token counters; afterwards the node may vote regardless. The node measures this time itself, since
	// a client may exit sooner.
	extraWaitIfTooFewVoters = 500 * time.Millisecond

	// catchUpPausePerJob is how much each concurrent catch-up job adds to the pause between two passes of a job.
	catchUpPausePerJob = 50 * time.Millisecond

	// maxTokenLeadOverClock is how far a fencing token, read as a time in microseconds, may be ahead of its
	// node's clock. If a client proposes a higher token, the node lowers it to this bound (guard.lua).
	maxTokenLeadOverClock = time.Minute
)

// restoreVoteAfterQuarantine lets node i catch up after its quarantine, so that it votes again. It sends the node
// three things: a floor that its tokens must exceed, the MaxTTL, and the length of its quarantine. If the quarantine
// turns out not to be over yet, a later job finishes the work. If there are long locks, sendCatchUp copies them first.
//
// Normally the floor is at least the highest counter of the other nodes. Their counters are read after the
// quarantine has ended, or else a token could repeat. They must be read from so many voting nodes that every
// majority without node i includes one of them. The MaxTTL and the length of the quarantine come from the
// same voting nodes. The other nodes get four node timeouts to answer.
//
// If too few nodes vote, as after a majority has lost its data or in a fleet of one node, the floor is
// computed from the clocks of the nodes instead. A client that reaches fewer nodes than a lock needs leaves
// that step to other clients, which may reach more.
//
// With ignoreSilentNodes the long locks come from the nodes that answer, however few; see EndWaitsForSilentNodes. The
// result is true if this call has let the node vote.
func (a *Admin) restoreVoteAfterQuarantine(i int, ignoreSilentNodes bool) (caughtUp bool) {
	began := time.Now()
	answerDeadline := began.Add(4 * a.group.Settings.NodeTimeout)
	placeholderWaitLeft := a.group.Settings.NodeTimeout
	for {
		plan, ok := a.planCatchUp(i)
		if !ok {
			return false
		}
		if plan.survey.State != protocol.StateValid {
			a.beginsWithSmallPages.Store(true)
		}
		placeholderWaitLeft -= a.offerPlaceholders(i, plan, began, placeholderWaitLeft)
		if ignoreSilentNodes && plan.sources == nil {
			plan.sources = plan.answering
		}
		waitsForAnswers := plan.tooFewVoters && !plan.allAnswered && time.Now().Before(answerDeadline)
		if !waitsForAnswers || ignoreSilentNodes {
			vote, retry := a.sendCatchUp(i, plan)
			if vote == quorum.Granted {
				a.observeFloorAndReportCatchUp(i, plan)
				return true
			}
			// The node cannot be reached, or it has refused because it is in quarantine again.
			if vote == quorum.Unknown || !plan.tooFewVoters && !retry {
				return false
			}
		}
		if time.Now().After(answerDeadline.Add(2 * extraWaitIfTooFewVoters)) {
			return false
		}
		// Each pass queries all nodes, and each node that does not vote may have a job of its own. The pause grows with
		// the number of jobs, so that a restart of the whole fleet does not multiply the load on each node.
		jobs := len(plan.answering) - plan.voters
		pause := max(a.group.Settings.NodeTimeout, time.Duration(jobs)*catchUpPausePerJob)
		pause = min(pause, extraWaitIfTooFewVoters/2)
		if err := a.group.Sleep(context.Background(), pause); err != nil {
			return false
		}
	}
}

// catchUpPlan is the CatchUp request that lets a node vote again, with facts about the other nodes' replies that
// it was computed from.
type catchUpPlan struct {
	request protocol.CatchUp

	// voters is the number of other nodes that vote and have reported their counters.
	voters int

	// tooFewVoters is true if too few other nodes have reported their counters to know the highest token. The
	// token floor then comes from the clocks. It is false in a fleet of one node, which has no others to wait
	// for.
	tooFewVoters bool

	// allAnswered is true if every other node has answered, so that waiting would bring no more voters.
	allAnswered bool

	// isFirstRun is true if nothing shows that the fleet has given tokens before, so that none can be repeated.
	isFirstRun bool

	// survey is the state of the node before the others were read.
	survey protocol.SurveyReply

	// sources are the nodes from which long locks are to be copied. It is empty if there are too few.
	sources []int

	// answering are the nodes that have answered, including the one that is catching up.
	answering []int

	// marks has the state of each node that has answered.
	marks []protocol.EpochStatus
}

// planCatchUp queries all nodes, and computes the CatchUp request that lets node i vote again. It returns false
// if this client should not send one.
func (a *Admin) planCatchUp(i int) (catchUpPlan, bool) {
	surveyReply := a.askNode(i, protocol.Survey{Pattern: "*"}.Request())
	if surveyReply.Vote == quorum.Unknown {
		// Node i cannot be reached. When it is back, the next lock request or periodic check starts another job.
		return catchUpPlan{}, false
	}
	survey := protocol.SurveyReplyOf(&surveyReply)
	nodeCount := a.group.Size()
	others := a.readOtherNodes(i)
	plan := catchUpPlan{
		voters:       others.voters,
		tooFewVoters: nodeCount > 1 && others.voters < a.requiredVoters(),
		allAnswered:  len(others.answered) == nodeCount-1,
		survey:       survey,
		sources:      a.chooseSources(others),
		answering:    append(others.answered, i),
	}
	latestClock := max(others.latestClock, survey.Now)
	req := protocol.CatchUp{
		Floor:            max(others.highestCounter, latestClock),
		SurveyedAt:       survey.Now,
		SurveyedMaxTTL:   survey.MaxTTL,
		ClientUnixMillis: uint64(time.Now().UnixMilli()),
		LongLockTTL:      max(survey.LongLockTTL, others.longLockTTL),
	}
	req.MaxTTL, req.MinQuarantine = longestTTLs(others.markReplies, isVoter)
	if plan.tooFewVoters || nodeCount == 1 {
		ownReply := a.askNode(i, protocol.Mark{}.Request())
		own := protocol.EpochStatusOf(&ownReply)
		if own.Votes {
			// Another client has already let the node vote again, and may have reached more of the other nodes.
			return catchUpPlan{}, false
		}
		others.markReplies[i] = own
		plan.isFirstRun = plan.allAnswered && a.looksNew(others.markReplies)
		req.Floor = floorFromClocks(latestClock, max(others.highestCounter, own.TokenBound))
		// Too few nodes vote to rely on them alone, so use the longest TTL known to any node as the quarantine.
		maxTTL, longestLock := longestTTLs(others.markReplies, isAnyNode)
		req.MaxTTL = cmp.Or(req.MaxTTL, maxTTL)
		req.MinQuarantine = longestLock
	}
	req.MinQuarantine = max(req.MinQuarantine, a.group.Settings.MinQuarantine)
	if plan.tooFewVoters {
		if others.reachable+1 < a.group.Majority() {
			return catchUpPlan{}, false
		}
		req.Grace = extraWaitIfTooFewVoters
	}
	plan.request = req
	plan.marks = others.markReplies
	plan.marks[i].HasPlaceholders = survey.HasPlaceholders
	return plan, true
}

// looksNew reports whether neither the nodes' replies nor what this Locker has seen of them shows earlier use. The
// counters of nodes that vote do not count, because the nodes of a new fleet catch up one after the other.
func (a *Admin) looksNew(markReplies []protocol.EpochStatus) bool {
	hasOldCounters := func(mark protocol.EpochStatus) bool { return !mark.Votes && mark.TokenBound > 0 }
	if slices.ContainsFunc(markReplies, hasOldCounters) {
		return false
	}
	_, isNew := a.group.Nodes[0].NewFor()
	return isNew
}

// requiredVoters returns the smallest number of nodes that is sure to share a node with every majority.
func (a *Admin) requiredVoters() int { return a.group.Size() - a.group.Majority() + 1 }

// observeFloorAndReportCatchUp runs when node i votes again. It makes this Locker propose only tokens above the node's
// new lower bound, and emits NodeSettled.
func (a *Admin) observeFloorAndReportCatchUp(i int, plan catchUpPlan) {
	floor := plan.request.Floor
	a.tokens.Observe(floor)
	e := event.Event{Kind: event.NodeSettled, Node: a.group.Nodes[i].Addr(), Token: floor}
	if plan.tooFewVoters && !plan.isFirstRun {
		e.Err = a.explainFloorFromClocks(plan)
	}
	a.group.Settings.Events.Emit(context.Background(), e)
}

// explainFloorFromClocks returns the error of NodeSettled for a plan with too few voters.
func (a *Admin) explainFloorFromClocks(plan catchUpPlan) error {
	shortage := "could be queried for their fencing tokens"
	if plan.allAnswered {
		shortage = "are known to have retained their fencing tokens"
	}
	return fmt.Errorf(
		"%d of the other nodes %s (%d required): the order of fencing tokens temporarily depends on the nodes' clocks",
		plan.voters, shortage, a.requiredVoters())
}

// otherNodesSummary summarizes the token counters, clocks and states of all nodes except the one that is catching up.
type otherNodesSummary struct {
	markReplies    []protocol.EpochStatus
	highestCounter uint64

	// latestClock is the latest time that any of the nodes has reported, in microseconds.
	latestClock uint64

	// longLockTTL is the longest TTL of a long lock that any of the nodes has reported.
	longLockTTL time.Duration

	// voters counts the nodes that vote, which means that they have caught up themselves.
	voters int

	// answered lists the nodes that have answered, whether or not they vote.
	answered []int

	// reachable counts the nodes that have answered or have reported a permanent fault, such as a missing right.
	reachable int
}

// readOtherNodes asks every node except node i for its token counter, clock and MaxTTL, and waits for all replies.
func (a *Admin) readOtherNodes(i int) otherNodesSummary {
	skip := make([]quorum.Vote, a.group.Size())
	skip[i] = quorum.Unknown
	b := a.group.NewGather(protocol.Mark{}.Request())
	b.SendWith(broadcast.Delivery{KnownVotes: skip})
	<-b.Complete()

	t := b.Tally()
	others := otherNodesSummary{voters: t.Count(quorum.Granted)}
	for other, reply := range t.Replies {
		hasAnswered := t.Votes[other] != quorum.Unknown
		if hasAnswered {
			others.answered = append(others.answered, other)
		}
		mark := protocol.EpochStatusOf(&reply)
		others.markReplies = append(others.markReplies, mark)
		others.highestCounter = max(others.highestCounter, mark.TokenBound)
		others.latestClock = max(others.latestClock, mark.Now)
		others.longLockTTL = max(others.longLockTTL, mark.LongLockTTL)
		if hasAnswered || reply.Permanent && reply.Sent {
			others.reachable++
		}
	}
	return others
}

func isVoter(mark protocol.EpochStatus) bool { return mark.Votes }

func isAnyNode(protocol.EpochStatus) bool { return true }

// longestTTLs returns two maxima over the replies that include accepts: the MaxTTL, and the longest TTL that an
// unlisted lock may have. The two differ for a while after the MaxTTL has been lowered.
func longestTTLs(markReplies []protocol.EpochStatus, include func(protocol.EpochStatus) bool) (maxTTL, longestLock time.Duration) {
	for _, mark := range markReplies {
		if include(mark) {
			maxTTL = max(maxTTL, mark.MaxTTL)
			longestLock = max(longestLock, mark.LongestTTL)
		}
	}
	return maxTTL, longestLock
}

// floorFromClocks returns a lower bound for new fencing tokens, for use when no node can report the earlier
// ones. Both arguments are in microseconds. No token is more than maxTokenLeadOverClock ahead of its node's
// clock (R10). So if the clocks agree, the result is above every token issued so far.
func floorFromClocks(latestClock, highestCounter uint64) uint64 {
	lead := uint64(maxTokenLeadOverClock.Microseconds())
	if highestCounter <= latestClock+lead {
		return latestClock + lead
	}
	// A counter this high means that some clock has been ahead, so lost tokens may exceed highestCounter too.
	// Add a margin as large as the excess, up to lead. Always adding the whole lead would be unsafe: a tiny
	// excess would put tokens two minutes ahead of the clocks, above the floor computed after a later loss of
	// all data.
	excess := highestCounter - (latestClock + lead)
	return highestCounter + min(excess, lead)
}
