package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// kept checks C3 for holders: a lock is not lost early if no fault has any effect between its call and its end. A plan
// with Routine also claims that its faults cost no lock, and that a short stall fails no try.
func (r run) kept() Result {
	var found findings
	if !r.Progress {
		return found.into(Result{Name: "kept", Claim: C3, Waived: true})
	}
	holds := r.recordsOf(history.Hold)
	lost := slices.DeleteFunc(slices.Clone(holds), func(hold history.Record) bool { return !hold.Early })
	for _, losses := range splitOffLongLocks(lost) {
		r.forName(losses[0].Name).findUnexcusedLosses(losses, &found)
	}
	if r.hasOnlyShortStalls() {
		r.findStalledTries(&found)
	}
	return found.into(Result{Name: "kept", Claim: C3, Checked: len(holds)})
}

// findUnexcusedLosses adds a finding for each of these lost holds that no fault excuses.
func (r run) findUnexcusedLosses(lost []history.Record, found *findings) {
	steps := maxSteps
	calm := r.health(r.timing(), &steps).calm
	for _, hold := range lost {
		if r.plan.Routine {
			r.reportLoss(hold, found)
		} else if contains(calm, interval{hold.Call, hold.End}) {
			found.add(LostLock, about(hold), "%s lost %s at %v, although no fault was in effect%s",
				who(hold), hold.Name, hold.End, reason(hold))
		}
	}
}

// hasOnlyShortStalls says whether the plan is routine, and all its faults are stalls that the library waits out (R7).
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

// findStalledTries adds a finding for each try that got no answer.
func (r run) findStalledTries(found *findings) {
	for _, try := range r.recordsOf(history.Try) {
		if try.Once && try.Outcome == history.Unknown && try.Granted == 0 && strings.Contains(try.Text, nodeTimeoutText) {
			found.add(LongPause, about(try),
				"%s: a non-blocking call by %s failed at %v, %s; a stall this short must not cause calls to fail%s",
				try.Name, who(try), try.Return, r.sinceLastFault(try.Return), reason(try))
		}
	}
}
