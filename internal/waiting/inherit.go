package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/waiting/nodeview"
)

// DepartAndPassOnRound is Depart for a call that gives up during a round which it began at roundStart. The next call of
// the Locker inherits the round, and gets the wake-up Inherited. If no call can, the result is false, and the call
// must still Depart.
//
// Otherwise the round would be rolled back. Under overload each turn goes to the call that is closest to giving up, so
// no round would ever end in a lock.
func (m *Machine) DepartAndPassOnRound(now time.Time, c *Call, roundStart time.Time) bool {
	m.now = now
	if c.state != callAttempting || m.closed {
		return false
	}
	heir := c.heirOfRound(roundStart)
	if heir == nil {
		return false
	}
	slot := c.entries[0].attemptedSlot
	heir.turnOwnerStartedAt = c.turnOwnerStartedAt
	m.Depart(now, c)
	m.wakeForAttempt(Wakeup{Call: heir, Reason: Inherited}, slot)
	return true
}

// heirOfRound returns the call that can finish this call's round, or nil if there is none.
func (c *Call) heirOfRound(roundStart time.Time) *Call {
	// The next set may have given way at some of the names, so each queue is asked.
	for _, entry := range c.entries {
		next := entry.agent.nonReaderQueue.first()
		// A round that began before the call could have a token that is too low for it (R15).
		if next == nil || next.call.StartedAt.After(roundStart) {
			continue
		}
		if next.call.wantsTheSameAs(c) && next.call.isNextAfter(c) {
			return next.call
		}
	}
	return nil
}

// wantsTheSameAs reports whether a round of the other call asks the nodes for what a round of this call would.
func (c *Call) wantsTheSameAs(other *Call) bool {
	sameLocks := c.Kind == other.Kind && c.Size == other.Size && slices.Equal(c.Topics, other.Topics)
	return sameLocks && c.TTL == other.TTL && holderText(c.Values[0]) == holderText(other.Values[0])
}

// isNextAfter reports whether the call may have the turn of another call without overtaking more than R14 allows.
func (c *Call) isNextAfter(other *Call) bool {
	if !c.Fair && c.StartedAt.Sub(other.turnOwnerStartedAt) <= maxOvertakingTime {
		return true
	}
	return c.holdsForAllEntries((*queueEntry).isFirstOfAll)
}

// isFirstOfAll reports whether no waiter of any Locker is known to come before the entry.
func (e *queueEntry) isFirstOfAll() bool {
	listsAllAhead := func(view *nodeview.View) bool { return view.Clock.NodeMicros > 0 && !view.MayHideWriters() }
	return !e.hasEarlierLocalWaiter() && e.agent.isFirstOnMajority(e, listsAllAhead)
}
