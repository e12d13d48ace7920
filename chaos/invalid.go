package chaos

import (
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// isOnlyFailedInjection reports whether err consists of nothing but a stage.InjectionError. A tier may join other
// errors to it, such as the crash of a client, which must still fail the run.
func isOnlyFailedInjection(err error) bool {
	switch err := err.(type) {
	case stage.InjectionError:
		return true
	case interface{ Unwrap() []error }:
		joined := err.Unwrap()
		return len(joined) == 1 && isOnlyFailedInjection(joined[0])
	}
	return false
}

// addInvalidPlan counts a plan in which a fault could not be injected or healed. Its history does not say which nodes
// were healthy, so it proves nothing about liveness or server load, and adds nothing to the coverage. Violations of
// mutual exclusion and fencing still count, because an unhealthy node does not excuse them.
func (f *Found) addInvalidPlan(p fault.Plan, o Outcome) {
	f.InvalidPlans++
	f.injectionErrors = appendUpTo(maxErrors, f.injectionErrors, fmt.Sprintf("seed %d: %v", p.Seed, o.Err))

	sum := check.Records(o.Header, o.Records, check.Tally{})
	f.countUnclaimed(o.Records, sum)
	violations := slices.DeleteFunc(sum.Results, func(r check.Result) bool { return !violatesSafety(r) })
	if len(violations) == 0 {
		return
	}
	exhibit := newExhibit(p, o)
	exhibit.Plan, exhibit.File, exhibit.Replay = f.saveFailure(p, ".history", exhibit.writeHistory)
	for _, r := range violations {
		f.addResult(r, &exhibit)
	}
	f.addExhibit(exhibit)
}

func violatesSafety(r check.Result) bool {
	isSafety := r.Claim == check.C1 || r.Claim == check.C2
	return isSafety && !r.Waived && r.Verdict == check.False
}
