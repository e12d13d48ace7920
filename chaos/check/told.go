package check

import (
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// told checks the part of C1 that applies even if all nodes have lost a long lock: a holder that reaches the nodes
// learns of the loss within seconds (R19). So two simultaneous holders are excused only during or soon after a fault.
func (r run) told() Result {
	var found findings
	if !r.Progress || !r.Leases {
		return found.into(Result{Name: "told", Claim: C1, Waived: true})
	}
	// A holder uses a node again once a probe has reached it, and checks its locks at least once per quarantine.
	allowed := stage.Settling + r.plan.Least()
	var nearFault []interval
	for rec := range r.faults {
		nearFault = append(nearFault, interval{rec.Call, rec.Return + allowed})
	}
	calm := outside(nearFault)
	for _, crowd := range history.Crowds(r.records) {
		first, second := crowd.Other, crowd.Hold
		both := interval{second.Return, min(history.End(first), history.End(second))}
		if workload.IsLongLock(second.Name) && second.Mode != history.Permit && touches(calm, both) {
			found.add(DoubleGrant, about(first, second),
				"%s: %s relied on its lock until %v, although %s acquired it at %v; a holder must"+
					" be notified of the loss within %v of the last fault",
				first.Name, who(first), history.End(first), who(second), second.Return, allowed)
		}
	}
	return found.into(Result{Name: "told", Claim: C1, Checked: len(r.recordsOf(history.Hold))})
}
