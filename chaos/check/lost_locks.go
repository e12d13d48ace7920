package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// checkLocksKept checks liveness (C3) for holders: a lock is not lost early if no fault has any effect between the call
// and the end of the hold. If the plan is Routine, its faults must not cause a loss either, and a short stall must not
// make TryLock fail.
func (r run) checkLocksKept() Result {
	var found findings
	if !r.Progress {
		return found.toResult(Result{Name: "kept", Claim: C3, Waived: true})
	}
	holds := r.recordsOf(history.Hold)
	lost := slices.DeleteFunc(slices.Clone(holds), func(hold history.Record) bool { return !hold.Early })
	for _, losses := range splitOffLongLocks(lost) {
		r.forName(losses[0].Name).findUnexcusedLosses(losses, &found)
	}
	if r.hasOnlyShortStalls() {
		r.findStalledTries(&found)
	}
	return found.toResult(Result{Name: "kept", Claim: C3, Checked: len(holds)})
}

// findUnexcusedLosses adds a finding for each of these lost holds that no fault excuses.
func (r run) findUnexcusedLosses(lost []history.Record, found *findings) {
	steps := maxSteps
	faultFree := r.health(r.timing(), &steps).faultFree
	for _, hold := range lost {
		if r.plan.Routine {
			r.reportLoss(hold, found)
		} else if contains(faultFree, interval{hold.Call, hold.End}) {
			found.add(LostLock, recordList(hold), "%s lost %s at %v, although no fault was in effect%s",
				clientLabel(hold), hold.Name, hold.End, errorSuffix(hold))
			found.locateLast(interval{hold.End, hold.End})
		}
	}
}

// hasOnlyShortStalls reports whether the plan is routine and all its faults are stalls that the library waits out (R7).
func (r run) hasOnlyShortStalls() bool {
	waitsOutStalls := r.plan.Tier != "sim" || r.plan.DefaultTimeout
	longest := min(r.plan.TTL/3, 3*time.Second) / 2
	for _, f := range r.plan.Faults {
		if f.Kind != fault.Pause || f.For > longest {
			return false
		}
	}
	return r.plan.Routine && waitsOutStalls
}

// findStalledTries adds a finding for each non-blocking call that failed with a node timeout.
func (r run) findStalledTries(found *findings) {
	for _, try := range r.recordsOf(history.Try) {
		if try.Once && try.Outcome == history.Unknown && try.Granted == 0 && strings.Contains(try.Text, nodeTimeoutText) {
			found.add(LongPause, recordList(try),
				"%s: a non-blocking call by %s failed at %v, %s; a stall this short must not cause calls to fail%s",
				try.Name, clientLabel(try), try.Return, r.sinceLastFault(try.Return), errorSuffix(try))
		}
	}
}
