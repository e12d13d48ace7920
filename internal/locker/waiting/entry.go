package waiting

import (
	"cmp"
	"container/list"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// queueEntry represents one waiting call in the queue of one lock or semaphore.
type queueEntry struct {
	call  *Call
	agent *agent
	// value is the lock value under which the call waits. A key that is handed to the call gets a value derived
	// from this one.
	value string
	// handoffTTL is the TTL of a key that is handed to this entry. It may be shorter than the call's TTL.
	handoffTTL time.Duration
	// waiterID identifies the entry in the nodes' queues. It consists of handoffTTL and the value.
	waiterID string
	// createdAt is when the call arrived at the Machine.
	createdAt time.Time
	// departedAt is when the call departed, or zero while the call waits.
	departedAt time.Time

	// listElement links the entry into its local queue. It is nil while the call tries to acquire, while the call
	// lets other waiters go first, and after the call has left.
	listElement *list.Element
	// storedOnNodes is true if a poll has stored the entry on the nodes and no removal has been
	// scheduled. It stays true if a handoff removes the entry, or if a poll removes the entry just before it lapses.
	// The call's departure then still wakes the next waiter.
	storedOnNodes bool
	// storedTicket is the ticket with which a poll last stored the entry on the nodes.
	storedTicket uint64
	// expiresEarlyAt is the earliest time at which the nodes drop the entry, if the last poll that stored it has
	// shortened its life for a deadline or an expected cancellation, or if a poll has removed it for that reason.
	// Otherwise it is zero.
	expiresEarlyAt time.Time
	// restoredBy is the last poll that has stored the entry again after it had expired early, or nil.
	restoredBy *Poll
	// pollsStartedAtEnqueue is how many polls the agent had started when the entry joined its local queue.
	pollsStartedAtEnqueue int
	// coveredBySuccessfulPoll is true once a majority has replied to a poll that started after the entry last joined
	// its local queue. Until then the entry's call is not told to try for the lock.
	coveredBySuccessfulPoll bool

	// tokenFloor is the highest fencing token found by the first successful poll after the call began.
	// A permit that is handed to the call must have a higher token (R15).
	tokenFloor uint64
	// hasTokenFloor is true once a poll has set tokenFloor.
	hasTokenFloor bool

	// attemptedSlot is the slot that the call's current attempt is for, or nodeview.AllSlots.
	attemptedSlot int
	// availability is used by a call for several locks or permits. It says whether none, some or all of what the
	// call needs from this queue is free for the call.
	availability availability
	// hasGivenWay is true while the entry of a set is out of its local queue, so that later waiters can go first.
	hasGivenWay bool
	// pollsStartedAtWatch is how many polls the agent had started when the entry's set last became a watcher.
	pollsStartedAtWatch int
	// isReserved is true if the entry has blocked other waiters during the current reservation of its set.
	isReserved bool
	// slotsSeenFree lists different slots that a set of permits has seen free, up to the number that it needs.
	slotsSeenFree []int
	// removalCanWait is true if a key was handed off to the call, and no immediate poll is needed to remove the
	// entry from the nodes.
	removalCanWait bool
	// grantsByValue holds every key that was handed off to this entry, by lock value. Keys that were already used
	// or released stay in the map.
	grantsByValue map[string]*trackedGrant
}

// setValue sets the entry's lock value and the waiter ID that contains the value.
func (e *queueEntry) setValue(value string) {
	e.value = value
	e.waiterID = protocol.WaiterName(value, e.handoffTTL)
}

func (e *queueEntry) isReader() bool { return e.call.Kind == Reader }

// inLocalQueue reports whether the entry is in one of its agent's local queues, waiting for a turn.
func (e *queueEntry) inLocalQueue() bool { return e.listElement != nil }

// hasExpiredEarly reports whether the shortened life that a poll has given the entry on the nodes is over.
func (e *queueEntry) hasExpiredEarly(now time.Time) bool {
	return !e.expiresEarlyAt.IsZero() && !now.Before(e.expiresEarlyAt)
}

// asNodeEntry returns the entry in the form in which the nodes store and sort it.
func (e *queueEntry) asNodeEntry() protocol.QueueEntry {
	return protocol.QueueEntry{Waiter: e.waiterID, Ticket: e.call.ticket}
}

func (e *queueEntry) arrivedBefore(other *queueEntry) bool { return e.compareArrival(other) < 0 }

// hasEarlierLocalWaiter reports whether a call that began before the entry's is in one of the agent's local queues.
func (e *queueEntry) hasEarlierLocalWaiter() bool {
	for _, queue := range e.agent.localQueues() {
		if first := queue.first(); first != nil && first.arrivedBefore(e) {
			return true
		}
	}
	return false
}

// compareArrival orders two entries by the time at which their calls began. Demoted calls come after all others, in the
// order of their demotion.
func (e *queueEntry) compareArrival(other *queueEntry) int {
	byNumber := cmp.Compare(e.call.arrivalNumber, other.call.arrivalNumber)
	switch {
	case e.call.isDemoted && other.call.isDemoted:
		return byNumber
	case e.call.isDemoted:
		return 1
	case other.call.isDemoted:
		return -1
	}
	return cmp.Or(e.call.StartedAt.Compare(other.call.StartedAt), byNumber)
}
