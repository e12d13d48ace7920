package waiting

import (
	"slices"

	"github.com/quorumlock/redlock/internal/waiting/nodeview"
)

// A set is a call for several locks or permits at once (R14). A set has a queue entry at each of its
// topics, all with the same ticket, so sets are ordered alike in every queue. A set acquires nothing
// until it can acquire everything. Meanwhile its entries keep later waiters from whatever is already
// free, which is called the set's reservation.
//
// A reservation must end, or it could cause a deadlock. Suppose a program holds A and waits for B,
// while an earlier set waits for both: B stays reserved until A is released, which needs B. So when
// the reservation times out, the set yields by withdrawing the entries that block other waiters. The
// set restores those entries when its turn comes at another topic, or after a pause if all its entries
// are withdrawn. Each reservation lasts twice as long as the previous one, so that a reservation
// eventually outlasts even locks that are held for a long time.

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

// updateAndAdvanceYieldedSets recomputes how much is free for each set that has left this queue to let others go
// first. It then lets the set take its next step. Free slots count for such a set only if nobody else waits for them.
func (a *agent) updateAndAdvanceYieldedSets() {
	if len(a.yieldedEntries) == 0 {
		return
	}
	unwanted := len(a.viewsByNode.FreeSlots())
	if a.viewsByNode.OthersWait() || a.nonReaderQueue.first() != nil || a.readerQueue.first() != nil {
		unwanted = 0
	}
	for _, entry := range slices.Clone(a.yieldedEntries) {
		entry.availability = availabilityOf(unwanted, entry.call.Size)
		a.machine.advanceSet(entry.call)
	}
}

// advanceSet takes the next step for a call that wants several locks or permits. Depending on what is free, the
// call rejoins the queues that it left, tries to acquire, or starts to reserve the free part.
func (m *Machine) advanceSet(c *Call) {
	allAvailable := !slices.ContainsFunc(c.entries, func(e *queueEntry) bool { return e.availability != fullyAvailable })
	blocksOthers := slices.ContainsFunc(c.entries, (*queueEntry).blocksOthers)
	switch {
	case c.state == callYielding:
		if allAvailable || blocksOthers {
			m.rejoinQueues(c)
		}
	case allAvailable:
		m.wakeForAttempt(Wakeup{Call: c, Reason: Turn}, nodeview.AllSlots)
	case c.state == callQueued && blocksOthers:
		c.setState(callReserving)
		m.timers.Set(&c.reservationTimer, m.now.Add(c.nextReservationDuration))
	}
}

// blocksOthers reports whether a set's entry keeps later waiters from something that they could acquire.
func (e *queueEntry) blocksOthers() bool { return e.inLocalQueue() && e.availability != noneAvailable }

// onReservationTimer ends the time for which a set may keep other waiters from free locks or permits. If the set
// has already made way for them, the timer ends its pause instead.
func (m *Machine) onReservationTimer(c *Call) {
	switch {
	case c.state == callYielding:
		m.rejoinQueues(c)
	case c.state == callAttempting:
		// The attempt continues. If the set loses the round, a new reservation begins.
	case slices.ContainsFunc(c.entries, (*queueEntry).blocksOthers):
		m.yieldToOthers(c)
	default:
		c.setState(callQueued)
	}
}

// yieldToOthers takes a call for several locks or permits out of the queues in which it blocks other waiters. Next
// time, the call may block them for twice as long.
func (m *Machine) yieldToOthers(c *Call) {
	c.setState(callYielding)
	for _, entry := range c.entries {
		if entry.blocksOthers() {
			a := entry.agent
			a.dequeueLocally(entry)
			a.scheduleRemovalFromNodes(entry)
			a.yieldedEntries = append(a.yieldedEntries, entry)
			entry.availability = noneAvailable
			a.pollNow()
		}
	}
	c.nextReservationDuration = min(2*c.nextReservationDuration, m.cfg.TTL)
	if !slices.ContainsFunc(c.entries, (*queueEntry).inLocalQueue) {
		m.timers.Set(&c.reservationTimer, m.now.Add(c.nextReservationDuration))
	}
}

// rejoinQueues puts a call back into the queues that it left in yieldToOthers, at its original position.
func (m *Machine) rejoinQueues(c *Call) {
	c.setState(callQueued)
	m.timers.Stop(&c.reservationTimer)
	for _, entry := range c.entries {
		if entry.inLocalQueue() {
			continue
		}
		entry.agent.forgetYielded(entry)
		entry.agent.enqueueLocally(entry)
		entry.agent.pollNow()
	}
}

// forgetYielded removes an entry from the agent's list of entries that sets have withdrawn.
func (a *agent) forgetYielded(entry *queueEntry) {
	a.yieldedEntries = slices.DeleteFunc(a.yieldedEntries, func(other *queueEntry) bool { return other == entry })
}
