package check

import (
	"cmp"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// permitsOfLostTurn is how many permits later calls may acquire when a waiter loses its turn: the one that the waiter
// requested, and the one that was handed to it meanwhile. R14 does not limit how often this happens. The check allows
// only this many permits in one wait, because it would otherwise excuse any order in a busy semaphore.
const permitsOfLostTurn = 2

// firstUnexplainedOvertaker returns the first call that overtook a waiter during a wait, or nil. It skips the calls that
// the rules for semaphores allow to pass.
func (bc *boundsChecker) firstUnexplainedOvertaker(waiter *call, wait interval) *call {
	first := bc.indexes[waiter.Name].order.overtaker(waiter.Mode, wait.from, bc.bounds)
	if first == nil || first.served >= wait.to {
		return nil
	}
	if waiter.Mode != history.Permit {
		return first
	}
	lostPermits := 0
	for _, later := range bc.permitOvertakers(waiter, wait) {
		switch {
		case bc.tookSparePermit(waiter, later):
		case lostPermits < permitsOfLostTurn && bc.mayHaveLostTurn(waiter, later):
			lostPermits++
		case bc.steps < 0:
			return nil // The call may have had an excuse. The history is reported as undecided.
		default:
			return later
		}
	}
	return nil
}

// permitOvertakers returns the calls that acquired a permit during a wait although they began too late to overtake the
// waiter, in the order of their grants.
func (bc *boundsChecker) permitOvertakers(waiter *call, wait interval) (overtakers []*call) {
	order := bc.indexes[waiter.Name].order
	for _, c := range order.calls[order.after(wait.from):] {
		if c.Call >= wait.to || !bc.steps.spend(1) {
			break
		}
		beganTooLate := c.Call > order.mayOvertakeUntil(class{once: c.Once}, wait.from, bc.bounds)
		if c.Kind == history.Hold && c.served < wait.to && beganTooLate {
			overtakers = append(overtakers, c)
		}
	}
	slices.SortStableFunc(overtakers, func(a, b *call) int { return cmp.Compare(a.served, b.served) })
	return overtakers
}

// mayHaveLostTurn reports whether a waiter may have been handed one permit while it requested another, which removes it
// from the queue until its next poll (R14). That takes the release of two different permits just before the later call
// acquired its own. Permits are known to differ if they were held at the same time.
func (bc *boundsChecker) mayHaveLostTurn(waiter, later *call) bool {
	calls := bc.indexes[waiter.Name].calls
	if waiter.uses(fault.FairFeature) || !bc.steps.spend(len(calls)) {
		return false
	}
	var released []*call
	for _, c := range calls {
		if c.Kind != history.Hold || c.End >= later.served || c.Freed <= later.served-bc.grant {
			continue
		}
		wasHeldWith := func(other *call) bool { return c.served < other.End && other.served < c.End }
		if slices.ContainsFunc(released, wasHeldWith) {
			return true
		}
		released = append(released, c)
	}
	return false
}
