package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
	"github.com/quorumlock/redlock/internal/protocol"
)

// This file bounds reservations: the periods in which a waiting set withholds free locks or permits from later waiters
// (R14). Without a bound, one held name would delay every call that shares another name with a waiting set. An
// application that holds A and waits for B would even deadlock with a set that waits for both.
//
// A reservation is of use only if the holders leave. So it is short until the set has seen each thing that it needs
// free at some time. A name that stays held prevents that. A set that has seen it, and has then reserved in vain, is
// starved by clients with long holds. Only then do its reservations grow.

const (
	// shortReservation lets a set outlast brief holders of its other names. Most sets need no more, and this is all
	// that a name which stays held costs the callers of other names.
	shortReservation = 15 * time.Millisecond
	// longReservation is that of a set of permits, and the first of a set that has seen all its names free. Including
	// the time for messages, a free lock is still granted within half a second.
	longReservation = 350 * time.Millisecond
	// reservationGrowth is the factor by which the reservations of a starved or Fair set grow, so that the set outlasts
	// long holders. Each ends all the same, so that there is no deadlock.
	reservationGrowth = 4
)

// longWait returns the length of the first reservation of a Fair set. It also limits a watcher's pause, and the time for
// which a set keeps later readers out.
func (m *Machine) longWait() time.Duration { return max(10*m.cfg.Heartbeat, longReservation) }

// firstGrowingReservation returns the length with which the growing reservations of a set start.
func (m *Machine) firstGrowingReservation(c *Call) time.Duration {
	if c.Fair {
		return m.longWait()
	}
	return longReservation
}

// timeWaitedWithinLimits returns for how long a set has waited, but at least a short reservation and at most
// longWait.
func (m *Machine) timeWaitedWithinLimits(c *Call) time.Duration {
	return max(min(m.now.Sub(c.StartedAt), m.longWait()), shortReservation)
}

// reservationLength returns how long a set may block other waiters from now on, without the time for messages.
func (m *Machine) reservationLength(c *Call) time.Duration {
	isOutOrAheadOfReaders := func(e *queueEntry) bool { return e.hasGivenWay || e.availability == partlyAvailable }
	switch {
	case c.Fair || c.hasSeenAllFree:
		return c.growingReservation
	case !c.Topics[0].isLock():
		return longReservation
	case c.holdsForAllEntries(isOutOrAheadOfReaders):
		// Nothing is idle, and readers have to wait for any other writer too.
		return max(m.timeWaitedWithinLimits(c), longReservation)
	}
	return shortReservation
}

// reserve starts the reservation of a set that blocks other waiters, or shortens one that has become too long.
func (m *Machine) reserve(c *Call) {
	isNew := c.state == callQueued
	if isNew && c.entries[0].takeSlotsSeenFree() {
		c.hasSeenAllFree = true
	}
	end := m.now.Add(m.reservationLength(c) + c.entries[0].agent.propagationGracePeriod())
	for _, entry := range c.entries {
		entry.isReserved = entry.blocksOthers() || entry.isReserved && !isNew
	}
	if isNew {
		c.setState(callReserving)
	}
	if isNew || end.Before(c.reservationTimer.Deadline()) {
		m.timers.Set(&c.reservationTimer, end)
	}
}

// onReservationTimer ends the reservation of a set, or the pause of a set that has left all its queues.
func (m *Machine) onReservationTimer(c *Call) {
	switch c.state {
	case callWatching, callPausing:
		m.rejoinQueues(c)
	case callAttempting:
		m.reserveUntilNextPoll(c)
	case callReserving:
		m.endReservation(c)
	}
}

// reserveUntilNextPoll keeps a reservation from ending before the poll that follows a failed attempt. Only that poll
// shows which locks the set keeps idle. An earlier end would give up none of them, and a second reservation would follow.
func (m *Machine) reserveUntilNextPoll(c *Call) {
	a := c.entries[0].agent
	// The grace period is a limit, because one slow poll inflates the round trip.
	untilPoll := min(3*a.roundTrip, a.propagationGracePeriod())
	earliestEnd := m.now.Add(max(untilPoll, time.Millisecond))
	if c.reservationTimer.Deadline().Before(earliestEnd) {
		m.timers.Set(&c.reservationTimer, earliestEnd)
	}
}

// endReservation makes a set give way where it has kept something free from other waiters. If there is no such place,
// the set gives way to the readers that it has kept out.
func (m *Machine) endReservation(c *Call) {
	c.setState(callQueued)
	blocking := c.entriesWhere((*queueEntry).hasKeptIdle)
	if len(blocking) == 0 {
		blocking = c.entriesWhere((*queueEntry).blocksOthers)
	}
	if len(blocking) == 0 {
		return
	}
	announcement := protocol.MessageIdle
	if c.Fair {
		announcement = protocol.MessageLongIdle
	}
	m.growReservation(c)
	m.giveWay(c, blocking...)
	for _, entry := range blocking {
		entry.agent.declareIdle(announcement)
	}
	if slices.ContainsFunc(c.entries, (*queueEntry).blocksOthers) {
		m.reserve(c)
	}
}

// growReservation lengthens the next reservation of a set whose reservation was in vain. Only that of a Fair set has no
// limit. A holder that acquires its next lock before it releases the previous one would otherwise be blocked for
// increasingly long periods.
func (m *Machine) growReservation(c *Call) {
	switch {
	case c.Fair:
		c.growingReservation *= reservationGrowth
	case c.hasSeenAllFree:
		c.growingReservation = min(reservationGrowth*c.growingReservation, max(m.cfg.TTL, longReservation))
	}
}

// hasKeptIdle reports whether a set's entry stands before something that is free. That includes a name at which an
// earlier set has rejoined during the reservation. Otherwise the reservations of both would add up.
func (e *queueEntry) hasKeptIdle() bool {
	return e.isReserved && e.inLocalQueue() && e.agent.viewsByNode.OnMajority((*nodeview.View).HasFreeSlot)
}

// recordSlotsSeenFree notes that a set of permits has seen the given slots free.
func (e *queueEntry) recordSlotsSeenFree(free []int) {
	for _, slot := range free {
		if len(e.slotsSeenFree) < e.call.Size && !slices.Contains(e.slotsSeenFree, slot) {
			e.slotsSeenFree = append(e.slotsSeenFree, slot)
		}
	}
}

// takeSlotsSeenFree reports whether a set of permits has seen as many different slots free as it needs. If so, the
// count starts again.
func (e *queueEntry) takeSlotsSeenFree() bool {
	if len(e.slotsSeenFree) < e.call.Size {
		return false
	}
	e.slotsSeenFree = nil
	return true
}

// trackUnused records since when the agent's topic could have been used by a local call, but was not.
func (a *agent) trackUnused() {
	switch {
	case a.isHeldByWriter():
		a.unusedSince = time.Time{}
	case a.unusedSince.IsZero():
		a.unusedSince = a.now()
	}
}

// departureEndsReservation reports whether the entry is that of a set which gives up while it keeps something free
// from others. That counts as the end of its reservation. Otherwise a line of sets that time out one after the other
// would keep a name idle forever, although none of them uses up its reservation.
func (a *agent) departureEndsReservation(entry *queueEntry) bool {
	if entry.call.Kind != Set || entry != a.nonReaderQueue.first() || a.unusedSince.IsZero() {
		return false
	}
	hasBeenUnused := a.now().Sub(a.unusedSince) >= a.propagationGracePeriod()
	return hasBeenUnused && a.isFirstOnMajority(entry, (*nodeview.View).AdmitsReaders)
}
