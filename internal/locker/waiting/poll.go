package waiting

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/timerheap"
	"github.com/quorumlock/redlock/internal/protocol"
)

// pollSchedule plans and tracks the polls for one lock or semaphore. A poll is decided once a majority has replied
// or can no longer reply. The next poll starts only after that.
type pollSchedule struct {
	pollState pollState
	// nextPollAt is the latest time at which the next poll should start, or zero if none is planned.
	nextPollAt time.Time
	// backoffEndsAt is when an agent without a quorum tries again, or zero if no retry is planned.
	backoffEndsAt time.Time
	// pollTimer fires when the next poll is due. The timer is set only while pollState is pollIdle.
	pollTimer timerheap.Timer

	// waiterIDsToRemove lists the IDs of the waiters that the next poll removes from the nodes' queues.
	waiterIDsToRemove []string
	// unpolledEntries lists the entries that joined a local queue and are not covered by a poll yet.
	unpolledEntries []*queueEntry
	// nextPollWakesOtherLockers is true if the next poll must make the nodes offer free slots to other Lockers.
	nextPollWakesOtherLockers bool
	// nextAnnouncement is the message by which the next poll tells the sets of other Lockers to give way, or "".
	nextAnnouncement protocol.MessageKind
	// freeSlotPageStart is the slot at which the nodes start to list free slots in the next poll.
	freeSlotPageStart int
	// extraEntriesToStore is how many entries the next poll stores on the nodes beyond the usual limit. Each free
	// slot adds one, because that many calls are about to be served.
	extraEntriesToStore int

	// lastPollStoredAnyEntry is true if the last poll stored at least one queue entry on the nodes. Without a
	// stored entry, the nodes hand no key to this Locker.
	lastPollStoredAnyEntry bool
	// pollsStarted counts the agent's polls, and so is the sequence number of the latest poll.
	pollsStarted int
	// outstandingReplies counts the replies that have not arrived yet, over all polls.
	outstandingReplies int
	// consecutiveFailedPolls counts the polls in a row that reached no majority.
	consecutiveFailedPolls int
	// retriesBehindForeignHolder counts the polls that have found a holder of another library, since the last attempt.
	retriesBehindForeignHolder int
	// lastDecidedPoll is the most recent poll that succeeded or failed.
	lastDecidedPoll *Poll
	// lastSuccessfulPollStart is when the last poll began to which a majority has replied.
	lastSuccessfulPollStart time.Time
	// roundTrip is how long a majority took to reply to the last successful poll.
	roundTrip time.Duration
}

// pollState is the stage of an agent's current poll.
type pollState int

const (
	// pollIdle means that no poll is about to start or is waiting for a majority of replies.
	pollIdle pollState = iota
	// pollRequested means that the owner of the Machine has been asked to call StartPoll.
	pollRequested
	// pollInFlight means that a poll has started and has neither succeeded nor failed yet.
	pollInFlight
)

// Poll is one request to all nodes that refreshes a Locker's queue entries and reads what is free. The owner of
// the Machine sends the Request, and passes each node's reply to HandlePollReply.
type Poll struct {
	// Request is the request to send to every node.
	Request protocol.Request

	agent *agent
	// number is the poll's sequence number within its agent, starting at 1.
	number int
	// startedAt is a time before the first request was sent.
	startedAt time.Time
	// nextPollWithin is the longest time that may pass between this poll's success and the next poll.
	nextPollWithin time.Duration
	// hasScheduledRetry is true once the replies have shown a holder of another library.
	hasScheduledRetry bool
	// newEntries lists the entries for which this is the first poll since they joined a local queue.
	newEntries []*queueEntry
	// replies holds the replies that have arrived, indexed by node.
	replies []protocol.Reply
}

// pollNow requests a poll at once, or as soon as the current poll is decided.
func (a *agent) pollNow() { a.pollBy(a.now()) }

// pollWithin schedules a poll to start no later than d from now.
func (a *agent) pollWithin(d time.Duration) { a.pollBy(a.now().Add(d)) }

// pollNowOrAfterHandoffBurst requests a poll at once, unless permits are being handed off in quick succession. In
// that case the poll is delayed, so that a single poll covers the handoffs of several round trips.
func (a *agent) pollNowOrAfterHandoffBurst() {
	if a.handoffsMayOverlap() && !a.hasUnassignedSlot {
		a.pollWithin(a.propagationGracePeriod())
	} else {
		a.pollNow()
	}
}

// retryPollWithin is like pollWithin, but also ends the backoff of an agent without a quorum by that time. A long
// quarantine does not prolong the backoff, because other nodes may restore the quorum sooner.
func (a *agent) retryPollWithin(d time.Duration) {
	backoffEnd := a.now().Add(min(d, a.longestPollBackoff()))
	if a.backoffEndsAt.IsZero() || backoffEnd.Before(a.backoffEndsAt) {
		a.backoffEndsAt = backoffEnd
	}
	a.pollWithin(d)
}

// pollBy schedules a poll to start no later than the deadline. Without a quorum, only a poll that removes entries
// starts before the backoff ends. Otherwise every call that arrives or leaves during an outage would cause a poll.
func (a *agent) pollBy(deadline time.Time) {
	if a.nextPollAt.IsZero() || deadline.Before(a.nextPollAt) {
		a.nextPollAt = deadline
	}
	if a.pollState != pollIdle {
		return // The next poll is scheduled when the current poll is decided.
	}
	due := a.nextPollAt
	if a.state == agentLostQuorum && len(a.waiterIDsToRemove) == 0 && a.backoffEndsAt.After(due) {
		due = a.backoffEndsAt
	}
	if due.After(a.now()) {
		a.machine.timers.Set(&a.pollTimer, due)
	} else {
		a.requestPoll()
	}
}

// requestPoll asks the owner of the Machine to call StartPoll for the agent's topic.
func (a *agent) requestPoll() {
	a.machine.timers.Stop(&a.pollTimer)
	a.pollState = pollRequested
	a.machine.pendingEffects.Polls = append(a.machine.pendingEffects.Polls, a.topic)
}

// StartPoll builds a poll that Effects has asked for. The time now must be read before the first
// request is sent, because the validity of later handoffs counts from that time.
func (m *Machine) StartPoll(now time.Time, topic Topic) *Poll {
	m.now = now
	a := m.agents[topic]
	a.pollsStarted++
	a.outstandingReplies += m.cfg.Nodes
	a.pollState = pollInFlight
	a.nextPollAt = time.Time{}
	a.backoffEndsAt = time.Time{}
	a.forgetOldDeparturesAttemptsAndSuccessors()
	lapsing := a.scheduleRemovalOfExpiredEntries()

	poll := &Poll{
		agent:          a,
		number:         a.pollsStarted,
		startedAt:      now,
		nextPollWithin: m.cfg.Heartbeat,
		newEntries:     a.unpolledEntries,
		replies:        make([]protocol.Reply, m.cfg.Nodes),
	}
	if cancelledAt := a.nextExpectedCancellation(); !cancelledAt.IsZero() {
		// The entry of a call that waits for longer than expected expires, and must then be stored again.
		interval := max(cancelledAt.Sub(now), a.propagationGracePeriod())
		poll.nextPollWithin = min(poll.nextPollWithin, interval)
	}
	poll.Request = protocol.Poll{
		Key:       topic.Key,
		SlotCount: topic.Slots,
		FirstSlot: a.freeSlotPageStart,
		LockerID:  m.cfg.Locker,
		Entries:   append(lapsing, a.entriesToSend(poll)...),
		// A node may have offered a free key only to an entry that is now removed. The next waiter must be told.
		WakeOthers: a.nextPollWakesOtherLockers || len(a.waiterIDsToRemove) > 0,
		Announce:   a.nextAnnouncement,
		Overload:   a.takeOverloadNotice(),
	}.Request()
	a.unpolledEntries = nil
	a.nextPollWakesOtherLockers = false
	a.nextAnnouncement = ""
	a.waiterIDsToRemove = nil
	return poll
}

// scheduleRemovalOfExpiredEntries lets the next poll remove the expired entries at the head of the local queues, which
// the nodes may keep for longer. A node takes an entry that a poll does not name for that of another Locker. It would
// list that entry in place of the other Lockers' first writer.
//
// It returns the removals of the entries that the nodes are about to drop anyway. They are not added to
// waiterIDsToRemove, because a poll with such removals wakes other Lockers. Under overload nearly every poll has some,
// and those wake-ups would collapse the queue.
func (a *agent) scheduleRemovalOfExpiredEntries() (lapsing []protocol.QueueEntry) {
	for _, queue := range a.localQueues() {
		for entry := range queue.all {
			if a.entryLifetime(entry) > 0 {
				break
			}
			switch {
			case !entry.storedOnNodes:
			case entry.hasExpiredEarly(a.now()):
				lapsing = append(lapsing, protocol.QueueEntry{Waiter: entry.waiterID})
			default:
				entry.expiresEarlyAt = a.now()
				a.scheduleRemovalFromNodes(entry)
			}
		}
	}
	return lapsing
}

// entriesToSend returns the entries that a poll removes from the nodes, followed by the entries that
// the poll stores or refreshes. The latter are marked as stored.
func (a *agent) entriesToSend(poll *Poll) (entries []protocol.QueueEntry) {
	watcher, hasWatcher := a.markWatcherAsStored()
	beingRemoved := make(map[string]bool)
	for _, waiterID := range a.waiterIDsToRemove {
		beingRemoved[waiterID] = true
		if waiterID != watcher.Waiter {
			entries = append(entries, protocol.QueueEntry{Waiter: waiterID})
		}
	}
	a.lastPollStoredAnyEntry = false
	if a.state == agentLostQuorum {
		return entries
	}
	if hasWatcher {
		entries = append(entries, watcher)
	}

	limit := maxEntriesOnNodesPerQueue + a.extraEntriesToStore
	storable := slices.Collect(a.storableEntries(&a.nonReaderQueue, limit))
	storable = slices.AppendSeq(storable, a.storableEntries(&a.readerQueue, limit))
	slices.SortFunc(storable, (*queueEntry).compareArrival)
	a.assignIncreasingTickets(storable)
	for _, entry := range storable {
		if beingRemoved[entry.waiterID] || entry.call.ticket == 0 {
			continue
		}
		nodeEntry := entry.asNodeEntry()
		nodeEntry.Live = a.entryLifetime(entry)
		entries = append(entries, nodeEntry)
		entry.storedOnNodes = true
		if entry.storedTicket != nodeEntry.Ticket {
			entry.storedTicket = nodeEntry.Ticket
			entry.call.pollWhereTicketIsOutdated()
		}
		if entry.hasExpiredEarly(a.now()) {
			entry.restoredBy = poll
		}
		entry.expiresEarlyAt = time.Time{}
		if nodeEntry.Live < a.machine.maxEntryLifetime() {
			entry.expiresEarlyAt = a.now().Add(nodeEntry.Live)
		}
		a.lastPollStoredAnyEntry = true
		a.expectGrantsUntil(a.now().Add(a.machine.maxEntryLifetime() + entry.handoffTTL))

		// The validity of a handoff counts from the last poll, so polls must be frequent relative to the TTL.
		// For a lock below two node timeouts, that would flood the nodes. Its call rewrites a key that is handed off.
		interval := max(entry.call.TTL/10, a.machine.cfg.NodeTimeout/5)
		poll.nextPollWithin = min(poll.nextPollWithin, interval)
	}
	return entries
}

// assignIncreasingTickets makes the entries' tickets (sort keys) strictly increasing, so that the nodes keep the
// local order. Otherwise two entries could be swapped on the nodes, with another Locker's waiter between them.
// That is a deadlock: the first local entry waits for that waiter, which waits for the second.
func (a *agent) assignIncreasingTickets(entries []*queueEntry) {
	var previous uint64
	for _, entry := range entries {
		c := entry.call
		a.machine.updateTicket(c)
		if c.ticket > 0 {
			c.ticket = max(c.ticket, previous+1)
			previous = c.ticket
		}
	}
}

// forgetOldDeparturesAttemptsAndSuccessors drops the records of departures, attempts and chosen successors that are
// too old to matter.
func (a *agent) forgetOldDeparturesAttemptsAndSuccessors() {
	a.forgetLongDeparted()
	maps.DeleteFunc(a.lastStalePollByAttemptedSlot, func(_, lastStalePoll int) bool {
		return lastStalePoll < a.pollsStarted-1
	})
	maps.DeleteFunc(a.chosenAsSuccessorAtByWaiterID, func(waiterID string, _ time.Time) bool {
		return !a.wasRecentlyChosenAsSuccessor(waiterID)
	})
}

// storableEntries iterates over the first n entries of a local queue that should be stored on the
// nodes. It skips entries that have expired. It also skips entries that are being handed a key,
// because a poll would store such an entry again just after the handoff has removed the entry.
func (a *agent) storableEntries(queue *localQueue, n int) iter.Seq[*queueEntry] {
	return func(yield func(*queueEntry) bool) {
		for entry := range queue.all {
			if a.wasRecentlyChosenAsSuccessor(entry.waiterID) || a.entryLifetime(entry) <= 0 {
				continue
			}
			if n == 0 || !yield(entry) {
				return
			}
			n--
		}
	}
}
