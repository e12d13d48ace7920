package check

import (
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/redlock"
)

// outageNoticeDelay is how much later than TryLock a waiting call may notice an outage, as [redlock.FailOnNoQuorum]
// documents.
const outageNoticeDelay = time.Second

// checkFailOnNoQuorum checks that calls with FailOnNoQuorum wait for a holder, but not for the nodes.
func (cc *callChecker) checkFailOnNoQuorum(calls []*call) {
	if !cc.plan.MayUse(fault.FailOnNoQuorumFeature) {
		return
	}
	outages := cc.certainOutages()
	for _, c := range calls {
		if !c.uses(fault.FailOnNoQuorumFeature) || len(cc.found) >= maxFindings || !cc.steps.spend(len(outages)) {
			continue
		}
		if stoppedWaiting(c) && contains(cc.health.faultFree, interval{c.Call, c.Return + 1}) {
			cc.found.add(FalseOutage, recordList(c.Record), "%s: a FailOnNoQuorum call by %s failed at %v, although no fault was in effect: %s",
				c.Name, clientLabel(c.Record), c.Return, c.Text)
		}
		cc.findMissedOutages(c, outages)
	}
}

// stoppedWaiting reports whether a call failed with ErrNoQuorum or ErrHeld before its context was cancelled. It ignores
// calls with a short deadline, because the option Wait ends a call with the same errors.
func stoppedWaiting(c *call) bool {
	isRefusal := strings.HasPrefix(c.Text, redlock.ErrNoQuorum.Error()) || strings.HasPrefix(c.Text, redlock.ErrHeld.Error())
	return c.Kind == history.Try && isRefusal && !c.uses(fault.DeadlineFeature)
}

// findMissedOutages adds a finding for each of the outages during which a call waited for too long.
func (cc *callChecker) findMissedOutages(c *call, outages []history.Record) {
	process := cc.health.process(c.Client)
	if stage.IsBrief(cc.plan, process+1) {
		return // The call includes closing its Locker, which waits for the nodes.
	}
	// A TryLock call may wait out a stall before it fails (R7).
	stallTimeout := min(cc.ttl/3, 3*time.Second)
	longestTryLock := stallTimeout + 4*cc.nodeTimeout
	allowed := longestTryLock + outageNoticeDelay
	for _, outage := range outages {
		hitsCaller := outage.Client == 0 || cc.health.process(outage.Client) == process
		wait := interval{max(c.Call, outage.Call), min(c.served, outage.Return)}
		waited := wait.to - wait.from
		if hitsCaller && waited > allowed {
			cc.found.add(MissedOutage, recordList(c.Record, outage), "%s: a FailOnNoQuorum call by %s waited for %v without a quorum (limit %v)",
				c.Name, clientLabel(c.Record), waited, allowed)
			cc.found.locateLast(wait)
		}
	}
}

// certainOutages returns the faults that certainly made a majority of the nodes unreachable for their whole duration.
func (cc *callChecker) certainOutages() (list []history.Record) {
	for rec, f := range cc.faults {
		isOutage := len(rec.Nodes) > cc.plan.Nodes/2 && cc.certainlyDisconnects(f)
		if isOutage && cc.steps.spend(len(cc.records)) && !cc.overlapsOtherFault(rec) {
			list = append(list, rec)
		}
	}
	return list
}

// overlapsOtherFault reports whether another fault may have healed an outage early, or delayed the callers that it hit.
func (cc *callChecker) overlapsOtherFault(outage history.Record) bool {
	overlapping := 0
	for rec, f := range cc.faults {
		hitsOtherProcess := f.Client > 0 && cc.health.process(f.Client) != cc.health.process(outage.Client)
		onlyDisconnectsNodes := f.Client == 0 && cc.certainlyDisconnects(f) && !cc.plan.Forgets(f.Kind)
		if outage.Client > 0 && (hitsOtherProcess || onlyDisconnectsNodes) {
			continue // Neither changes the partition of a client.
		}
		end := rec.Return
		if cc.plan.Forgets(f.Kind) {
			end += stage.Voting(cc.plan) + stage.Settling // An attempt may wait for the node's catch-up.
		}
		if rec.Call <= outage.Return && end >= outage.Call {
			overlapping++
		}
	}
	return overlapping > 1 // The count includes the outage itself.
}

// certainlyDisconnects reports whether the nodes of a fault cannot answer the clients that it hits.
func (cc *callChecker) certainlyDisconnects(f fault.Fault) bool {
	switch f.Kind {
	case fault.KillEmpty, fault.KillKeep, fault.PowerLoss, fault.Pause, fault.Cut, fault.CutIn, fault.CutOut:
		return true
	case fault.Part, fault.PartIn, fault.PartOut:
		// A partition does not apply to a process that starts after it has begun.
		hasDifferentTTLs := len(cc.plan.TTLs) > 0 && cc.plan.LongTTL == 0 // forName also sets TTLs, for a long lock.
		mayStartLate := hasDifferentTTLs || fault.Has(cc.plan, fault.KillClient, fault.CloseClient, fault.SetMaxTTL)
		return !mayStartLate && f.At >= cc.plan.TTL/10
	}
	return false
}
