package check

import (
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// checkLossNotified checks the part of mutual exclusion (C1) that applies even if all nodes have lost a long lock: a
// holder that can reach the nodes is notified of the loss within seconds (R19). Two simultaneous holders are therefore
// allowed only during or soon after a fault.
func (r run) checkLossNotified() Result {
	var found findings
	if !r.Progress || !r.Leases {
		return found.toResult(Result{Name: "told", Claim: C1, Waived: true})
	}
	// A holder uses a node again once a probe has reached it, and checks its locks at least once per quarantine.
	allowed := stage.Settling + r.plan.Least()
	var nearFault []interval
	for rec := range r.faults {
		nearFault = append(nearFault, interval{rec.Call, rec.Return + allowed})
	}
	faultFree := outside(nearFault)
	for _, crowd := range history.Crowds(r.records) {
		first, second := crowd.Other, crowd.Hold
		both := interval{second.Return, min(history.End(first), history.End(second))}
		if workload.IsLongLock(second.Name) && second.Mode != history.Permit && touches(faultFree, both) {
			found.add(DoubleGrant, recordList(first, second),
				"%s: %s relied on its lock until %v, although %s acquired it at %v; a holder must"+
					" be notified of the loss within %v of the last fault",
				first.Name, clientLabel(first), history.End(first), clientLabel(second), second.Return, allowed)
		}
	}
	return found.toResult(Result{Name: "told", Claim: C1, Checked: len(r.recordsOf(history.Hold))})
}
