// Package nodeclock relates the clocks of the nodes to the local clock. It does no I/O and reads no
// clock: every reply to a poll contains the node's time, and the caller passes in the local times.
//
// Waiting needs the nodes' clocks for two things:
//
//   - A ticket, the sort key of a waiter in the queues, is the waiter's arrival time by the median
//     clock of the nodes. The order of waiters then does not depend on the clocks of the clients
//     (R14). See [Estimator.Ticket].
//   - The validity of a key that was handed off must start no later than the moment at which the node set the key
//     (R13). Mutual exclusion depends on this. See [Estimator.ValidFrom].
package nodeclock

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// Estimator estimates the offset of each node's clock from the local clock. It is not safe for
// concurrent use.
type Estimator struct {
	// origin is the local time from which elapsed time is measured.
	origin time.Time
	// maxAge is how long an offset is trusted. The limit exists because a node's clock may be set.
	maxAge time.Duration
	// maxDriftFraction is the fraction by which the rates of two clocks may differ.
	maxDriftFraction float64
	// offsets holds the best recent measurement of each node's clock, indexed by node.
	offsets []clockOffset
}

// clockOffset is one measurement of a node's clock against the local clock.
type clockOffset struct {
	// nodeAheadOfLocal is the node's time minus the local time elapsed since Estimator.origin. The figure is an
	// upper bound, because the request took some time to reach the node.
	nodeAheadOfLocal time.Duration
	// measuredAt is the local time of the measurement, or zero if the node's clock was never read.
	measuredAt time.Time
}

// NewEstimator returns an Estimator for the given number of nodes. A measurement is trusted for
// maxAge, and drift is the fraction by which the rates of two clocks may differ.
func NewEstimator(now time.Time, nodes int, maxAge time.Duration, drift float64) Estimator {
	return Estimator{origin: now, maxAge: maxAge, maxDriftFraction: drift, offsets: make([]clockOffset, nodes)}
}

// Record stores the time, in µs, that node i reported to a poll that started at pollStart. Among
// recent measurements the smallest offset wins, because that one includes the least network delay.
func (e *Estimator) Record(i int, pollStart time.Time, nodeMicros uint64) {
	ahead := time.Duration(nodeMicros)*time.Microsecond - pollStart.Sub(e.origin)
	previous := e.offsets[i]
	if ahead < previous.nodeAheadOfLocal || !e.isRecent(previous, pollStart) {
		e.offsets[i] = clockOffset{nodeAheadOfLocal: ahead, measuredAt: pollStart}
	}
}

// isRecent reports whether an offset was measured no more than maxAge before t.
func (e *Estimator) isRecent(offset clockOffset, t time.Time) bool {
	return !offset.measuredAt.IsZero() && t.Sub(offset.measuredAt) <= e.maxAge
}

// Ticket converts a waiter's arrival time to µs on the median clock of the nodes. Ticket returns 0
// unless the clocks of a majority were read recently.
//
// A node that has stopped replying counts with its last offset, because dropping the node would
// shift the median by the skew between the clocks. A clock that was never read counts as the latest
// of all, so that reading that clock can only lower a ticket.
func (e *Estimator) Ticket(arrival time.Time) uint64 {
	ahead := make([]time.Duration, 0, 9) // A constant capacity keeps the slice on the stack for usual fleets.
	recent := 0
	for _, offset := range e.offsets {
		if !offset.measuredAt.IsZero() {
			ahead = append(ahead, offset.nodeAheadOfLocal)
		}
		if e.isRecent(offset, arrival) {
			recent++
		}
	}
	majority := quorum.Majority(len(e.offsets))
	if recent < majority {
		return 0
	}
	slices.Sort(ahead)
	return uint64((ahead[majority-1] + arrival.Sub(e.origin)).Microseconds())
}

// Lateness returns by how much a ticket (a waiter's estimated arrival time) is later than the current estimate. A
// ticket can be late because the first measurement included the time to connect, or because the nodes' clocks were
// set back.
func (e *Estimator) Lateness(ticket uint64, arrival time.Time) time.Duration {
	current := e.Ticket(arrival)
	if current == 0 || current > ticket {
		return 0
	}
	return time.Duration(ticket-current) * time.Microsecond
}

// CorrectedTicket returns the ticket (queue sort key) that a waiter should use from now on. It estimates a new
// ticket if the given one is 0, or is later than clock drift can explain. Otherwise the ticket stays the same.
func (e *Estimator) CorrectedTicket(now time.Time, ticket uint64, arrival time.Time) uint64 {
	if ticket == 0 || e.Lateness(ticket, arrival) > e.Tolerance(now.Sub(arrival)) {
		return e.Ticket(arrival)
	}
	return ticket
}

// Tolerance returns how much two clocks may disagree about the length of the interval d if nobody
// sets either clock.
func (e *Estimator) Tolerance(d time.Duration) time.Duration {
	return quorum.Drift(d, e.maxDriftFraction)
}
