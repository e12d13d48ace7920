package waiting

import "slices"

// The checker sees only the behaviour of a Machine. These audits inspect its internal state, for errors that would
// otherwise go unnoticed because they only leak memory or affect a rare later decision.

// auditClock checks that the Machine has handled its last event at the time of that event.
func (l *locker) auditClock() {
	if now := l.machine.now; !now.Equal(l.w.now) {
		l.w.fail("the Machine of %s has acted as of %v", l.name, now.Sub(epoch))
	}
}

// auditPollSchedule checks that every agent with a waiting call has a poll scheduled or in progress. Without one, the
// call could wait forever for a free lock.
func (l *locker) auditPollSchedule() {
	for topic, a := range l.machine.agents {
		if a.callCount > 0 && a.pollState == pollIdle && !a.pollTimer.IsSet() {
			l.w.fail("%s has a call waiting for %s, but has scheduled no poll", l.name, topic.Key)
		}
	}
}

// audit checks an agent that has just started a poll. Runs without a log skip it, because there are millions of their
// polls.
func (a *agent) audit(w *world) {
	if w.log == nil {
		return
	}
	a.auditForgetting(w)
	if first := a.firstInLineSetEntry; first != nil && !first.inLocalQueue() {
		w.fail("%s counts as first in line, but is not in the queue", w.nameOf(first.value))
	}
	for _, entry := range a.givenWayEntries {
		if !entry.hasGivenWay || entry.call.state == callDeparted {
			w.fail("%s is still listed as having given way", w.nameOf(entry.value))
		}
	}
	for _, entry := range a.machine.entriesByValuePrefix {
		if entry.agent == a {
			entry.audit(w)
		}
	}
}

// auditForgetting checks that the memory of an agent does not grow for as long as calls keep coming.
func (a *agent) auditForgetting(w *world) {
	if len(a.departedEntries) > 0 && a.lastSuccessfulPollStart.Sub(a.departedEntries[0].departedAt) > 3*heartbeat {
		w.fail("%s is remembered long after it has left", w.nameOf(a.departedEntries[0].value))
	}
	for waiterID, chosenAt := range a.chosenAsSuccessorAtByWaiterID {
		if w.now.Sub(chosenAt) > nodeTimeout {
			w.fail("%s is remembered long after it was designated", w.nameOfWaiter(waiterID))
		}
	}
	for slot, lastStalePoll := range a.lastStalePollByAttemptedSlot {
		if lastStalePoll < a.pollsStarted-1 {
			w.fail("an attempt for slot %d is remembered after the polls that it may have crossed", slot)
		}
	}
}

func (e *queueEntry) audit(w *world) {
	a := e.agent
	c := e.call
	isWaiting := e.inLocalQueue() || e.hasGivenWay
	switch {
	case isWaiting && e.availability != noneAvailable && e != a.firstInLineSetEntry:
		w.fail("slots count as free for %s, which is not first in line", w.nameOf(e.value))
	case c.reservationTimer.IsSet() && (c.state == callQueued || c.state == callDeparted):
		w.fail("%s is %v, but has a timer", w.nameOf(e.value), c.state)
	case c.state == callAttempting && !e.isReader() && !a.isAttemptingSlot(max(e.attemptedSlot, 0)):
		w.fail("the slot that %s asks for is open to other calls", w.nameOf(e.value))
	case isWaiting && e.removalCanWait:
		w.fail("%s waits again, but would not be removed promptly", w.nameOf(e.value))
	}
	for _, grant := range e.grantsByValue {
		if grant.settled == slices.Contains(a.pendingGrants, grant) {
			w.fail("Close would miss a key for %s, or give it back twice", w.nameOf(e.value))
		}
	}
}
