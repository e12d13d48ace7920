package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// recoveryPollInterval is the time between two polls that wait for nodes to recover. It is not a fraction of the
// heartbeat, because nodes recover no faster if the TTL is short.
const recoveryPollInterval = 100 * time.Millisecond

// HandlePollReply handles the reply of node i to a poll. The owner must call HandlePollReply exactly once
// for each node and poll, even if the request failed.
func (m *Machine) HandlePollReply(now time.Time, poll *Poll, i int, reply protocol.Reply) {
	m.now = now
	a := poll.agent
	a.outstandingReplies--
	poll.replies[i] = reply
	a.updateView(poll, i, reply)
	if isSuccess(reply) {
		m.nodeClocks.Record(i, poll.startedAt, reply.Now)
		m.lastAnsweredPollByNode[i] = poll.startedAt
		a.recordGrantsFoundByPoll(poll, i)
	}

	undecided := a.pollState == pollInFlight && poll.number == a.pollsStarted
	tolerableFailures := m.cfg.Nodes - m.majority()
	switch {
	case undecided && poll.countReplies(isSuccess) >= m.majority():
		a.onPollSucceeded(poll)
	case undecided && poll.countReplies(isFailure) > tolerableFailures:
		a.onPollFailed(poll)
	case poll == a.lastDecidedPoll && a.state == agentHasQuorum && isSuccess(reply):
		a.wakeCallsAndScheduleNextPoll()
		a.chooseNextFreeSlotPage(poll)
	}
	if a.callCount > 0 {
		a.pollWhenNodeRecovers(reply)
	}
	if poll.countReplies(isPermanentFailure) > tolerableFailures {
		a.wakeAllCallsToAcquireWithoutQueue(PollsUnsupported)
	}
	if a.callCount == 0 {
		a.shutDownBy(now.Add(a.propagationGracePeriod()))
	}
}

// pollWhenNodeRecovers schedules a poll for the time when a node that is in quarantine or catching up may vote
// again. A majority may need that node, and no message announces its return.
func (a *agent) pollWhenNodeRecovers(reply protocol.Reply) {
	if reply.Behind {
		a.retryPollWithin(recoveryPollInterval)
	} else if isFailure(reply) && reply.Left > 0 {
		a.retryPollWithin(reply.Left)
	}
}

func isSuccess(reply protocol.Reply) bool          { return reply.Vote == quorum.Granted }
func isFailure(reply protocol.Reply) bool          { return reply.Vote == quorum.Unknown }
func isPermanentFailure(reply protocol.Reply) bool { return reply.Permanent }

// countReplies returns the number of the poll's replies that satisfy the predicate.
func (poll *Poll) countReplies(predicate func(protocol.Reply) bool) (n int) {
	for _, reply := range poll.replies {
		if predicate(reply) {
			n++
		}
	}
	return n
}

// onPollSucceeded handles a poll to which a majority has replied. It wakes the calls that can acquire now, and
// schedules the next poll.
func (a *agent) onPollSucceeded(poll *Poll) {
	a.state = agentHasQuorum
	a.consecutiveFailedPolls = 0
	a.lastSuccessfulPollStart = poll.startedAt
	a.roundTrip = a.now().Sub(poll.startedAt)
	a.lastDecidedPoll = poll
	a.pollState = pollIdle

	var highestToken uint64
	for _, reply := range poll.replies {
		highestToken = max(highestToken, reply.Token)
	}
	for _, entry := range poll.newEntries {
		a.machine.updateTicket(entry.call)
		entry.coveredBySuccessfulPoll = entry.inLocalQueue() && entry.call.ticket > 0
		a.detectLongLine(entry)
		if !entry.hasTokenFloor {
			entry.tokenFloor = highestToken
			entry.hasTokenFloor = true
		}
	}
	a.wakeCallsAndScheduleNextPoll()
	a.chooseNextFreeSlotPage(poll)
	a.notifyIfBlocked(poll.newEntries...)
	a.notifyIfBlocked(a.unpolledEntries...)
	if a.callCount > 0 {
		a.pollWithin(poll.nextPollWithin)
	}
	poll.newEntries = nil
}

// wakeCallsAndScheduleNextPoll wakes the calls that can acquire according to the nodes' latest replies. It then
// schedules the poll that the remaining calls need.
func (a *agent) wakeCallsAndScheduleNextPoll() {
	a.wakeCallsThatCanAcquire()
	a.unassignedSlotsAfterLastPoll = a.viewsByNode.FreeSlots()
	if a.callCount == 0 {
		return
	}
	a.pollIfTooFewEntriesOnNodes()
	a.pollIfHolderIsForeign()
	if len(a.waiterIDsToRemove) > 0 && a.nextWaiterMayAcquire() {
		a.pollNow() // A call has left since the poll began, and other Lockers may wait behind its entry.
	}
	if a.storedTicketNeedsCorrection() {
		a.pollNow()
	}
	if expiry, ok := a.viewsByNode.NextExpiry(a.now(), a.topic.isLock()); ok {
		a.pollBy(expiry)
	}
	if a.hasUnassignedSlot && a.mayGetSlotWithoutMessage() {
		a.pollWithin(a.machine.cfg.Heartbeat / 4)
	}
}

// mayGetSlotWithoutMessage reports whether a local call could get a slot that is free now, although no message would
// say so. That happens if the entry of an earlier waiter expires. A set does not poll for that unless the waiter is
// stalled, because it would poll at each of its names.
func (a *agent) mayGetSlotWithoutMessage() bool {
	first := a.nonReaderQueue.first()
	switch {
	case a.readerQueue.first() != nil:
		return true
	case first == nil:
		return false
	case first.call.Kind != Set:
		return true
	case a.topic.Slots > protocol.MaxSlotsReadDirectly:
		return true // A reply lists only one page of the slots, and may miss those that expire.
	}
	return a.stalledWaiter.waiterID != "" && !a.stalledWaiter.isBehindLocalCall
}

// storedTicketNeedsCorrection reports whether the nodes store an entry with an arrival time (ticket) so much too late
// that a correction is worth an extra poll. A call that is not Fair tolerates a larger error.
func (a *agent) storedTicketNeedsCorrection() bool {
	clocks := &a.machine.nodeClocks
	for _, queue := range a.localQueues() {
		for entry := range a.storableEntries(queue, maxEntriesOnNodesPerQueue) {
			if entry.call.isDemoted {
				break
			}
			allowed := 2 * clocks.Tolerance(a.now().Sub(entry.call.StartedAt))
			if !entry.call.Fair {
				allowed += maxOvertakingTime / 4
			}
			if entry.storedOnNodes && clocks.Lateness(entry.storedTicket, entry.call.StartedAt) > allowed {
				return true
			}
		}
	}
	return false
}

// onPollFailed handles a poll that can no longer reach a majority. The next poll removes this Locker's entries
// from the reachable nodes. They would keep a free lock from other waiters that do reach a majority. The calls
// keep their position in line for later.
func (a *agent) onPollFailed(poll *Poll) {
	a.state = agentLostQuorum
	a.consecutiveFailedPolls++
	a.lastDecidedPoll = poll
	a.pollState = pollIdle
	a.unpolledEntries = append(stillQueued(poll.newEntries), a.unpolledEntries...)
	poll.newEntries = nil
	if a.consecutiveFailedPolls == 1 {
		for _, queue := range a.localQueues() {
			for entry := range queue.all {
				a.scheduleRemovalFromNodes(entry)
			}
		}
	}
	a.wakeCallsThatLeaveOnFailedPoll()
	a.notifyIfBlocked(a.unpolledEntries...)
	neverSucceeded := a.consecutiveFailedPolls == a.pollsStarted
	if neverSucceeded && a.consecutiveFailedPolls >= 3 {
		a.wakeAllCallsToAcquireWithoutQueue(PollsUnanswered)
	}
	switch {
	case len(a.waiterIDsToRemove) > 0:
		a.pollNow()
	case a.callCount > 0:
		a.retryPollWithin(a.delayAfterFailedPoll())
	}
}

// delayAfterFailedPoll returns the backoff of an agent without a quorum.
func (a *agent) delayAfterFailedPoll() time.Duration {
	return min(exponentialDelay(a.consecutiveFailedPolls), a.longestPollBackoff())
}

// retryPollBeforeDeadline shortens the backoff for a new call with a short time limit. The nodes may have recovered, and
// the call would otherwise time out without having contacted them.
func (a *agent) retryPollBeforeDeadline(c *Call) {
	if a.state == agentLostQuorum && !c.Deadline.IsZero() {
		a.retryPollWithin(max(c.Deadline.Sub(a.now())/2, recoveryPollInterval/2))
	}
}

// longestPollBackoff returns the limit of that backoff, which never exceeds a heartbeat.
func (a *agent) longestPollBackoff() time.Duration {
	heartbeat := a.machine.cfg.Heartbeat
	return min(max(heartbeat/4, recoveryPollInterval), heartbeat)
}

// wakeCallsThatLeaveOnFailedPoll tells the calls that do not wait for the nodes to make an attempt outside the queues.
// The poll alone must not end them: it also fails on nodes that are about to catch up, or that reject only polls.
func (a *agent) wakeCallsThatLeaveOnFailedPoll() {
	entries := slices.Clone(a.givenWayEntries)
	for _, queue := range a.localQueues() {
		entries = slices.AppendSeq(entries, queue.all)
	}
	for _, entry := range entries {
		if entry.call.LeavesOnFailedPoll {
			a.machine.stopTimerAndQueue(entry.call) // A set cannot be woken while it watches or pauses.
			a.machine.wakeForAttempt(Wakeup{Call: entry.call, Reason: PollsUnanswered}, nodeview.AllSlots)
		}
	}
}

// stillQueued returns those of the entries that are in a local queue.
func stillQueued(entries []*queueEntry) (queued []*queueEntry) {
	for _, entry := range entries {
		if entry.inLocalQueue() {
			queued = append(queued, entry)
		}
	}
	return queued
}

// wakeAllCallsToAcquireWithoutQueue wakes every queued call, and tells it to leave the queue and try to acquire by
// itself.
func (a *agent) wakeAllCallsToAcquireWithoutQueue(reason Reason) {
	for _, queue := range a.localQueues() {
		for entry := range queue.all {
			a.machine.wakeForAttempt(Wakeup{Call: entry.call, Reason: reason}, nodeview.AllSlots)
		}
	}
}
