package waiting

import (
	"slices"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
)

// A set is a call for several locks or permits at once (R14). A set has a queue entry at each of its
// topics, all with the same ticket, so sets are ordered alike in every queue. A set acquires nothing
// until it can acquire everything. Meanwhile its entries keep later waiters from whatever is already
// free, which is called the set's reservation.
//
// A reservation must end soon; reservation.go says when, and giveway.go what follows.

// availability says how much of one lock or semaphore is free for a set, which is a call for several locks or
// permits at once.
type availability int

const (
	// noneAvailable means that nothing is free, or that other waiters come first.
	noneAvailable availability = iota
	// partlyAvailable means that the call is first in line but cannot acquire yet: too few slots are free, or
	// readers hold the lock. The call keeps later waiters out meanwhile.
	partlyAvailable
	// fullyAvailable means that the call is first in line and that enough is free.
	fullyAvailable
)

// availabilityOf compares the number of slots that are free for a set with the number that the set needs.
func availabilityOf(free, needed int) availability {
	switch {
	case free >= needed:
		return fullyAvailable
	case free > 0:
		return partlyAvailable
	}
	return noneAvailable
}

// updateAndAdvanceFirstInLineSet records how much is free for the set (a call for several locks or permits) that is
// first in the local queue. It then lets the set take its next step.
func (a *agent) updateAndAdvanceFirstInLineSet(entry *queueEntry, available availability) {
	if a.firstInLineSetEntry != nil && a.firstInLineSetEntry != entry {
		a.firstInLineSetEntry.availability = noneAvailable
	}
	a.firstInLineSetEntry = entry
	entry.availability = available
	a.machine.advanceSet(entry.call)
}

// advanceSet takes the next step for a set that has a place in a queue. Depending on what is free, the set tries to
// acquire, rejoins the queues that it has left, or starts to reserve the free part.
func (m *Machine) advanceSet(c *Call) {
	isOutOrAvailable := func(e *queueEntry) bool { return e.hasGivenWay || e.availability == fullyAvailable }
	if c.holdsForAllEntries(isOutOrAvailable) {
		hasGivenWay := !c.holdsForAllEntries((*queueEntry).inLocalQueue)
		// An ordinary set now gets a longer reservation. A Fair set keeps its current one, or two long ones would add up.
		if hasGivenWay && !c.Fair {
			c.hasSeenAllFree = true
			m.stopTimerAndQueue(c)
		}
		if c.holdsForAllEntries((*queueEntry).mayBeTaken) && c.holdsOnCommonMajority((*nodeview.View).HasFreeSlot) {
			m.wakeForAttempt(Wakeup{Call: c, Reason: Turn}, nodeview.AllSlots)
			return
		}
		c.putBackEntries()
	}
	if slices.ContainsFunc(c.entries, (*queueEntry).blocksOthers) {
		m.reserve(c)
	}
}

// mayBeTaken reports whether a set that has its turn in all its queues may ask for the entry's name. Where the set has
// given way, it may if the last poll has shown no earlier waiter. That saves the round trip for rejoining the queue.
func (e *queueEntry) mayBeTaken() bool {
	if !e.hasGivenWay {
		return true
	}
	a := e.agent
	if e.hasEarlierLocalWaiter() {
		return false
	}
	isAttempted := a.readerAttemptsInProgress > 0 || a.isAttemptingSlot(nodeview.AllSlots)
	return !e.call.Fair && !isAttempted && a.isFirstOnMajority(e, (*nodeview.View).HasFreeSlot)
}

// pollWhereTicketIsOutdated requests a poll for each queue that stores the call under a previous ticket. If the order
// of two sets differed between queues, each would reserve one lock and wait for the other.
func (c *Call) pollWhereTicketIsOutdated() {
	for _, entry := range c.entries {
		if entry.storedOnNodes && entry.storedTicket != c.ticket {
			entry.agent.pollNow()
		}
	}
}

// holdsForAllEntries reports whether the condition holds for each of the call's entries.
func (c *Call) holdsForAllEntries(condition func(*queueEntry) bool) bool {
	return !slices.ContainsFunc(c.entries, func(e *queueEntry) bool { return !condition(e) })
}

// entriesWhere returns those of the call's entries for which the condition holds.
func (c *Call) entriesWhere(condition func(*queueEntry) bool) (entries []*queueEntry) {
	for _, entry := range c.entries {
		if condition(entry) {
			entries = append(entries, entry)
		}
	}
	return entries
}

// holdsOnCommonMajority reports whether the condition holds for all of a set's topics on each node of one majority. A
// node grants all names or none. So names that are free on different majorities can be locked singly, but not as a set.
func (c *Call) holdsOnCommonMajority(condition func(*nodeview.View) bool) bool {
	m := c.entries[0].agent.machine
	nodes := 0
	for i := range m.cfg.Nodes {
		if c.holdsForAllEntries(func(e *queueEntry) bool { return condition(&e.agent.viewsByNode[i]) }) {
			nodes++
		}
	}
	return nodes >= m.majority()
}

// blocksOthers reports whether a set's entry keeps later waiters from something that they could acquire.
func (e *queueEntry) blocksOthers() bool { return e.inLocalQueue() && e.availability != noneAvailable }
