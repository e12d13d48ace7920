package check

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/chaos/stage"
)

// These are promises of the library. They are repeated here, so that a change of the library
// does not change what it is judged by.
const (
	// newcomerGrace is for how long after a call later ones may still get ahead of it.
	newcomerGrace = 50 * time.Millisecond
	// tryGrace is that time for a set, and for later calls that do not wait.
	tryGrace = 2 * time.Second
	// permitExpiry is within which time a waiter finds a permit that has expired.
	permitExpiry = time.Second
	// firstReservation is for how long a set keeps free names from later calls at first, without the grace period.
	firstReservation = 15 * time.Millisecond
	// laterReservation is that time for a set that has seen each of its names free.
	laterReservation = 350 * time.Millisecond
	// reservationGrowth is the factor by which that time grows whenever the set has reserved in vain, and then sees its names free again.
	reservationGrowth = 4
	// maxWastedTurns is how many turns in a row may go to calls that give up before they are served.
	maxWastedTurns = 2
	// maxWastedTurnsWithoutDeadlines is that number where calls are cancelled. Each Locker first has to learn when they are (R13).
	maxWastedTurnsWithoutDeadlines = 6
)

// timing is what the bounds of a history are made of. Where clients differ, the slowest counts.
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

// heartbeat is the longest time between two looks of a waiter with this TTL.
func heartbeat(ttl time.Duration) time.Duration { return min(ttl/10, time.Second) }

// bounds are the times that the library may take.
type bounds struct {
	round   time.Duration // from a call until the nodes have voted on its first round
	enqueue time.Duration // from a call until it stands in the queues
	grant   time.Duration // from when a name or a permit is free until a waiter has it
	order   time.Duration // by how much a call may be later than one that it gets ahead of

	lockSplit   time.Duration // what a split hand-over of a lock costs beyond the bound for a grant
	permitSplit time.Duration // the same for a permit that is split among callers

	shortReservation time.Duration // of a set that is still behind a holder that it found when it called
	grace            time.Duration // by which every reservation is longer, for the messages about it
}

// calm returns the bounds for times at which no fault has any effect.
func (t timing) calm() bounds {
	grace := min(max(4*t.roundTrip, 20*time.Millisecond), t.nodeTimeout)
	grant := 8 * t.roundTrip
	nextPoll := t.heartbeat + t.nodeTimeout
	return bounds{
		round:   2 * t.roundTrip,
		enqueue: 8 * t.roundTrip,
		grant:   grant,
		order:   newcomerGrace + 8*t.roundTrip,

		lockSplit:   min(2*(grace+grant), nextPoll), // Its parts are given back after the grace period, and may be split again.
		permitSplit: nextPoll,

		shortReservation: firstReservation + grace,
		grace:            grace,
	}
}

// nearFault returns the bounds for a caller that has a majority while something else is broken.
// Any step may wait for a silent node then, and a message may be lost or a hand-over split.
func (t timing) nearFault() bounds {
	b := t.calm()
	b.enqueue += 2 * t.nodeTimeout
	b.grant += t.heartbeat + 2*t.nodeTimeout
	b.order += t.heartbeat + 2*t.nodeTimeout
	b.order += t.clockSkew // Tickets go by the median clock of the nodes, which differs for a Locker that has never reached one of them.
	b.lockSplit = 0
	b.permitSplit = 0
	b.shortReservation = laterReservation + b.grace // A name that is held may look free to a set.
	return b
}

// budget counts the steps that are left. A history in which all calls and faults have to do with
// each other would take hours, and is undecided instead.
type budget int

// maxSteps is the budget of one history.
var maxSteps budget = 1 << 27

// spend takes some steps, and reports whether there were enough.
func (b *budget) spend(steps int) bool {
	*b -= budget(steps)
	return *b >= 0
}
