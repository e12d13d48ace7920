package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
	"github.com/quorumlock/redlock/internal/protocol"
)

// When its reservation ends, a set gives way: it leaves the queues in which it blocks others (R14). So do all other
// sets in those queues that wait for a holder. If each had a reservation of its own, these would add up.
//
// A set keeps its ticket, and its place at the names that are held. It rejoins the other queues only when its turn has
// come at all of those names. So a name that stays held causes no further reservation.
//
// A set of permits, or one that waits only for readers, has no such place. It becomes a watcher, which the nodes tell
// of releases. A watcher rejoins when enough may be free. It also rejoins after a pause, because clients that hand
// off to each other release nothing.

// declareIdle makes the sets of all Lockers give way at the agent's topic, unless they can be served. The kind is Idle
// or LongIdle.
func (a *agent) declareIdle(kind protocol.MessageKind) {
	a.makeBlockedSetsGiveWay(kind, len(a.viewsByNode.FreeSlots()))
	if a.nextAnnouncement != protocol.MessageLongIdle {
		a.nextAnnouncement = kind
	}
	a.pollNow()
}

// handleIdleMessage handles the message of node i that another Locker has declared the topic idle.
func (a *agent) handleIdleMessage(i int, msg protocol.Message) {
	// A message that is older than the node's last reply could end a later reservation.
	if msg.At >= a.viewsByNode[i].Clock.NodeMicros {
		a.makeBlockedSetsGiveWay(msg.Kind, msg.FreeSlots)
	}
}

// makeBlockedSetsGiveWay takes each set out of the local queue that cannot use the given number of free slots, or that
// waits for another name. A Fair set goes only with another Fair set. If it never went, two of them could
// reserve in turns forever.
func (a *agent) makeBlockedSetsGiveWay(kind protocol.MessageKind, freeSlots int) {
	for entry := range a.nonReaderQueue.all {
		c := entry.call
		if c.Kind != Set || c.Fair && kind != protocol.MessageLongIdle {
			continue
		}
		if freeSlots < c.Size || entry.waitsForAnotherName() {
			a.machine.giveWay(c, entry.placesToLeave()...)
		}
	}
	// A watcher whose pause ended just now would get ahead of the waiters for which the sets have given way.
	earliestEnd := a.now().Add(a.propagationGracePeriod())
	for _, entry := range a.givenWayEntries {
		if c := entry.call; c.state == callWatching && c.reservationTimer.Deadline().Before(earliestEnd) {
			a.machine.timers.Set(&c.reservationTimer, earliestEnd)
		}
	}
}

// placesToLeave returns the entries that a set takes out of their queues when it has to give way at this one. That is
// only this entry, if the set still awaits its turn at another name: that turn will make it rejoin. Otherwise it is all
// of them. Staying in the queue of a free lock would block other calls, and would bring no message when this entry's
// lock is released.
func (e *queueEntry) placesToLeave() []*queueEntry {
	awaitsTurn := func(other *queueEntry) bool {
		return other != e && other.inLocalQueue() && other.availability != fullyAvailable
	}
	if slices.ContainsFunc(e.call.entries, awaitsTurn) {
		return []*queueEntry{e}
	}
	return e.call.entriesWhere((*queueEntry).inLocalQueue)
}

// waitsForAnotherName reports whether the entry's set lacks its turn at another name. It is not enough that a poll has
// found that name free, because only the first waiter learns when a name is taken.
func (e *queueEntry) waitsForAnotherName() bool {
	return !e.call.holdsForAllEntries(func(other *queueEntry) bool { return other == e || other.availability == fullyAvailable })
}

// giveWay takes some entries of a set out of their queues. If that leaves the set no place, it takes one at its names
// that are held, or else becomes a watcher.
func (m *Machine) giveWay(c *Call, entries ...*queueEntry) {
	c.hasSeenAllFree = false
	for _, entry := range entries {
		entry.agent.takeOut(entry)
	}
	if slices.ContainsFunc(c.entries, (*queueEntry).inLocalQueue) {
		return
	}
	m.stopTimerAndQueue(c)
	for _, entry := range c.entries {
		if entry.agent.isHeldByWriter() && !slices.Contains(entries, entry) {
			entry.agent.putBack(entry)
		}
	}
	if slices.ContainsFunc(c.entries, (*queueEntry).inLocalQueue) {
		return
	}
	c.setState(callWatching)
	m.timers.Set(&c.reservationTimer, m.now.Add(m.timeWaitedWithinLimits(c)))
	for _, entry := range c.entries {
		entry.pollsStartedAtWatch = entry.agent.pollsStarted
		entry.agent.pollNow()
	}
}

// isHeldByWriter reports whether the agent's lock is neither free nor shared on a majority of the nodes.
func (a *agent) isHeldByWriter() bool {
	return !a.viewsByNode.OnMajority((*nodeview.View).AdmitsReaders)
}

// pauseIfLosingRounds takes a set out of all its queues, if the nodes keep refusing what they report as free. Other
// waiters may well get those names. The pause starts short, because sets also lose rounds to each other, and doubles up
// to a heartbeat.
func (m *Machine) pauseIfLosingRounds(c *Call) {
	var pause time.Duration
	for _, entry := range c.entries {
		a := entry.agent
		pause = max(pause, 4*a.backOffDelay(a.consecutiveFailedAttempts-maxFailedAttemptsWithoutBackOff))
	}
	if pause == 0 {
		return
	}
	// The other sets that want the same would lose too, one after the other.
	for entry := range c.entries[0].agent.nonReaderQueue.all {
		if entry.call.Kind == Set && entry.call.Size == c.Size && slices.Equal(entry.call.Topics, c.Topics) {
			m.pause(entry.call, pause)
		}
	}
}

// pause takes a set out of all its queues for a while.
func (m *Machine) pause(c *Call, d time.Duration) {
	for _, entry := range c.entriesWhere((*queueEntry).inLocalQueue) {
		entry.agent.takeOut(entry)
	}
	c.setState(callPausing)
	m.timers.Set(&c.reservationTimer, m.now.Add(d))
}

// rejoinQueues puts a set back into the queues that it has left, at its original position.
func (m *Machine) rejoinQueues(c *Call) {
	m.stopTimerAndQueue(c)
	c.putBackEntries()
}

// putBackEntries is rejoinQueues without ending the set's reservation.
func (c *Call) putBackEntries() {
	for _, entry := range c.entries {
		if entry.hasGivenWay {
			entry.agent.putBack(entry)
		}
	}
}

// stopTimerAndQueue ends the reservation or pause of a set, if it has one.
func (m *Machine) stopTimerAndQueue(c *Call) {
	m.timers.Stop(&c.reservationTimer)
	if c.state != callQueued {
		c.setState(callQueued)
	}
}

// takeOut removes the entry of a set from the local queue and from the nodes, but keeps it for later.
func (a *agent) takeOut(entry *queueEntry) {
	a.dequeueLocally(entry)
	a.scheduleRemovalFromNodes(entry)
	entry.hasGivenWay = true
	entry.availability = noneAvailable
	index, _ := slices.BinarySearchFunc(a.givenWayEntries, entry, (*queueEntry).compareArrival)
	a.givenWayEntries = slices.Insert(a.givenWayEntries, index, entry)
	a.pollNow()
}

// putBack undoes takeOut.
func (a *agent) putBack(entry *queueEntry) {
	a.forgetGivenWay(entry)
	a.enqueueLocally(entry)
	a.pollNow()
}

// forgetGivenWay removes an entry from the agent's list of entries that have given way.
func (a *agent) forgetGivenWay(entry *queueEntry) {
	if entry.hasGivenWay {
		entry.hasGivenWay = false
		a.givenWayEntries = slices.DeleteFunc(a.givenWayEntries, func(other *queueEntry) bool { return other == entry })
	}
}

// advanceWatchers lets each watcher rejoin its queues if enough may be free for it.
func (a *agent) advanceWatchers() {
	if len(a.givenWayEntries) == 0 {
		return
	}
	mayBeFree := a.viewsByNode.CountFreeOrReleasedSlots()
	for _, entry := range slices.Clone(a.givenWayEntries) {
		c := entry.call
		if c.state != callWatching || mayBeFree < c.Size || !c.holdsForAllEntries((*queueEntry).wasPolledAsWatcher) {
			continue
		}
		if c.holdsOnCommonMajority((*nodeview.View).MayHaveFreeSlot) {
			c.hasSeenAllFree = true
			a.machine.rejoinQueues(c)
		}
	}
}

// wasPolledAsWatcher reports whether a poll has succeeded since the entry's set became a watcher. An older view may
// show a name as free that has long been taken.
func (e *queueEntry) wasPolledAsWatcher() bool {
	a := e.agent
	return a.state == agentHasQuorum && a.lastDecidedPoll.number > e.pollsStartedAtWatch
}

// markWatcherAsStored returns the entry by which a poll asks the nodes to tell the agent of releases. The earliest
// watcher stands for all. The result ok is false if the agent has no watcher, or stores no entries.
func (a *agent) markWatcherAsStored() (nodeEntry protocol.QueueEntry, ok bool) {
	index := slices.IndexFunc(a.givenWayEntries, func(e *queueEntry) bool { return e.call.state == callWatching })
	if index < 0 || a.state == agentLostQuorum {
		return protocol.QueueEntry{}, false
	}
	entry := a.givenWayEntries[index]
	entry.storedOnNodes = true
	nodeEntry = entry.asNodeEntry()
	nodeEntry.Ticket += protocol.WatcherTicketOffset
	nodeEntry.Live = a.machine.maxEntryLifetime()
	return nodeEntry, true
}
