package check

import (
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// permitsOfLostTurn is how many permits later calls may acquire when a waiter loses its turn: the one that the waiter
// requested, and the one that was handed to it meanwhile.
const permitsOfLostTurn = 2

// firstUnexplainedOvertaker returns the first call that must not overtake a waiter, or nil. It skips the calls that the
// rules for semaphores allow to pass.
func (bc *boundsChecker) firstUnexplainedOvertaker(waiter *call, wait interval) *call {
	order := bc.indexes[waiter.Name].order
	later := order.overtaker(waiter.Mode, wait.from, bc.bounds)
	lostPermits := 0
	for later != nil && later.served < wait.to {
		switch {
		case bc.tookSparePermit(waiter, later):
		case lostPermits < permitsOfLostTurn && bc.mayHaveLostTurn(waiter, later):
			lostPermits++
		default:
			return later
		}
		later = order.overtaker(waiter.Mode, later.Call-bc.order, bc.bounds)
	}
	return later
}

// mayHaveLostTurn reports whether a waiter may have been handed one permit while it requested another, which removes it
// from the queue until its next poll (R14). That takes two releases just before the later call acquired its permit.
func (bc *boundsChecker) mayHaveLostTurn(waiter, later *call) bool {
	calls := bc.indexes[waiter.Name].calls
	if waiter.Mode != history.Permit || waiter.uses(fault.FairFeature) || !bc.steps.spend(len(calls)) {
		return false
	}
	releases := 0
	for _, c := range calls {
		if c.Kind == history.Hold && c.End < later.served && c.Freed > later.served-bc.grant {
			releases++
		}
	}
	return releases >= permitsOfLostTurn
}
