package check

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/chaos/stage"
)

// These constants are guarantees of the library. They are duplicated here so that a change in the library cannot loosen
// the bounds that it is checked against.
const (
	// newcomerGrace is how much later than a waiter a call may begin and still overtake that waiter.
	newcomerGrace = 50 * time.Millisecond
	// tryGrace is how much later than a waiting set a non-blocking call may begin and still overtake that set.
	tryGrace = 2 * time.Second
	// maxSkippedSets is the number of waiting sets at which a node no longer looks for a waiter behind them.
	maxSkippedSets = 8
	// lostRoundsBeforeBackoff is the number of lost rounds in a row after which a waiter delays its polls.
	lostRoundsBeforeBackoff = 5
	// openingTimeouts is for how many node timeouts the constructor of a Locker may wait for a slow node or a catch-up.
	openingTimeouts = 8
	// permitExpiry is the longest time that a waiter needs to notice an expired permit.
	permitExpiry = time.Second
	// firstReservation is how long a set initially withholds free locks from later calls, excluding the grace period.
	firstReservation = 15 * time.Millisecond
	// laterReservation is the length of a reservation once the set has seen each of its locks free.
	laterReservation = 350 * time.Millisecond
	// reservationGrowth is the factor by which a reservation grows when it has expired unused and the set then sees its
	// locks free again.
	reservationGrowth = 4
	// stallHeartbeats is for how many heartbeats the first waiter may leave a free lock unused before others pass it.
	stallHeartbeats = 4
	// maxWastedTurns is how many turns in a row may go to calls that give up before they are served.
	maxWastedTurns = 2
	// maxWastedTurnsWithoutDeadlines replaces maxWastedTurns if calls end by cancellation. It is larger because each
	// Locker first has to learn how soon its calls are cancelled (R13).
	maxWastedTurnsWithoutDeadlines = 6
)

// timing has the durations from which the bounds are computed. If clients differ, the slowest client counts.
type timing struct {
	roundTrip, ttl, heartbeat, nodeTimeout, clockSkew time.Duration
}

func (r run) timing() timing {
	ttl := stage.ClientTTL(r.plan)
	return timing{
		roundTrip:   cmp.Or(r.RoundTrip, stage.RoundTrip(r.plan)),
		ttl:         ttl,
		clockSkew:   r.ClockSkew,
		heartbeat:   heartbeat(ttl),
		nodeTimeout: stage.NodeTimeout(ttl),
	}
}

// heartbeat returns the longest time between two polls of a waiter with this TTL.
func heartbeat(ttl time.Duration) time.Duration { return min(ttl/10, time.Second) }

// bounds has the longest time that the library may take for each step of a call.
type bounds struct {
	// round is the time from a call until the nodes have voted on its first round.
	round time.Duration
	// enqueue is the time from a call until it has joined the queues.
	enqueue time.Duration
	// grant is the time from when a lock or permit becomes free until a waiter acquires it.
	grant time.Duration
	// order is how much later than a waiter a call may begin and still overtake that waiter.
	order time.Duration

	// lockSplit is the extra time for a grant if the nodes hand a lock to different waiters.
	lockSplit time.Duration
	// permitSplit is the extra time for a grant if the nodes give a permit to different callers.
	permitSplit time.Duration

	// backoff is the extra time for a grant to a waiter that has lost many rounds.
	backoff time.Duration

	// shortReservation is the reservation of a set that still waits for a holder that was there when the set called.
	shortReservation time.Duration
	// grace is added to every reservation, to allow for the delay of messages.
	grace time.Duration
}

// faultFree returns the bounds for times at which no fault has any effect.
func (t timing) faultFree() bounds {
	grace := min(max(4*t.roundTrip, 20*time.Millisecond), t.nodeTimeout)
	grant := 8 * t.roundTrip
	nextPoll := t.heartbeat + t.nodeTimeout
	return bounds{
		round:   2 * t.roundTrip,
		enqueue: 8 * t.roundTrip,
		grant:   grant,
		order:   newcomerGrace + 8*t.roundTrip,

		// The waiters give back a split lock after the grace period, and it may then be split again.
		lockSplit:   min(2*(grace+grant), nextPoll),
		permitSplit: nextPoll,

		backoff: grace,

		shortReservation: firstReservation + grace,
		grace:            grace,
	}
}

// nearFault returns the bounds for a caller that can reach a majority while a fault has an effect. Any step may then
// wait for an unresponsive node, a message may be lost, and a handoff may be split.
func (t timing) nearFault() bounds {
	b := t.faultFree()
	b.enqueue += 2 * t.nodeTimeout
	b.grant += t.heartbeat + 2*t.nodeTimeout
	b.order += t.heartbeat + 2*t.nodeTimeout
	// Queue positions use the median clock of the nodes, which differs for a Locker that has never reached some node.
	b.order += t.clockSkew
	b.lockSplit = 0
	b.permitSplit = 0
	b.backoff = 0
	b.shortReservation = laterReservation + b.grace // A held lock may look free to a set.
	return b
}

// budget is the number of computation steps that a checker has left. Checking a history in which all calls and faults
// overlap would take hours, so the checker stops and reports Undecided when the budget is exhausted.
type budget int

// maxSteps is the budget of one history.
var maxSteps budget = 1 << 27

// spend deducts steps from the budget, and reports whether there were enough.
func (b *budget) spend(steps int) bool {
	*b -= budget(steps)
	return *b >= 0
}
