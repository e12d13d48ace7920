package check

import (
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// mayBackOff reports whether a waiter of the demand may have lost so many rounds by the given time that it delays its
// polls (R13). The history does not show rounds, so later calls that acquired the lock count as lost rounds.
func (bc *boundsChecker) mayBackOff(d *demand, at time.Duration) bool {
	for _, c := range d.calls {
		if c.Call >= at || !bc.steps.spend(1) {
			break
		}
		if c.served <= at {
			continue
		}
		lost := 0
		for _, name := range d.names {
			lost += bc.lostRounds(bc.indexes[name].order, c, at)
		}
		if lost >= lostRoundsBeforeBackoff {
			return true
		}
	}
	return false
}

// lostRounds returns how many rounds for one lock the process of a waiter may have lost by the given time. Readers that
// hold the lock together win only one round.
func (bc *boundsChecker) lostRounds(order grantOrder, waiter *call, at time.Duration) (lost int) {
	end := order.after(at)
	if !bc.steps.spend(1 + end) {
		return 0
	}
	since := bc.unservedSince(order.calls[:end], waiter, at)
	var reads []interval
	for _, c := range order.calls[order.after(since):end] {
		switch {
		case c.Kind != history.Hold || c.served > at:
		case !isReader(c):
			lost++
		case !isReader(waiter):
			reads = append(reads, interval{c.served, c.blocksUntil})
		}
	}
	return lost + len(covered(reads, 1))
}

// unservedSince returns since when the process of a waiter has been waiting without success. A Locker counts the lost
// rounds of all its calls together, including those that have given up.
func (bc *boundsChecker) unservedSince(calls []*call, waiter *call, at time.Duration) time.Duration {
	var waits []interval
	for _, c := range calls {
		isServed := c.Kind == history.Hold && c.served <= at
		if c.waits() && !isServed && bc.health.process(c.Client) == bc.health.process(waiter.Client) {
			waits = append(waits, interval{c.Call, c.served})
		}
	}
	if current := endingAfter(covered(waits, 1), at); len(current) > 0 {
		return current[0].from
	}
	return waiter.Call
}
