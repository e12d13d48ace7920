package chaos

import (
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
)

// maxWarnings is the most warnings of a run that are listed and saved. It is separate from Config.Keep, so that
// warnings cannot use up the room for a later failure.
const maxWarnings = 100

// warnings collects the plans whose only findings are minor timing findings. Whether those are isolated depends on the
// final number of plans, so their strict results are set aside until the verdict is needed.
type warnings struct {
	plans int
	// findings has the first finding of each plan.
	findings []report.Finding
	// violations has the checks and the cells that fail if there are too many warnings. It is nil if there is no
	// warning.
	violations *Found
}

func (w *warnings) add(other warnings) {
	if other.plans == 0 {
		return
	}
	if w.violations == nil {
		w.violations = newFound(Config{}, Player{})
	}
	w.violations.Add(other.violations)
	w.plans += other.plans
	w.findings = appendUpTo(maxWarnings, w.findings, other.findings...)
}

// addWarning saves a plan that fails only the strict checks, and sets their results aside.
func (f *Found) addWarning(p fault.Plan, strict check.Summary, exhibit *Exhibit) {
	exhibit.isWarning = true
	if f.Config.earlierWarnings+f.warnings.plans < maxWarnings {
		exhibit.Plan, exhibit.File, exhibit.Replay = f.save(p, ".history", exhibit.writeHistory)
	}
	violations := newFound(f.Config, Player{})
	var findings []report.Finding
	for _, result := range strict.Results {
		if result.Passes() {
			continue
		}
		violations.addResult(result, exhibit)
		failed := violations.Checks[result.Name]
		failed.Checked = 0 // The plan is counted with its tolerant results.
		findings = append(findings, failed.Findings...)
	}
	violations.addCells(p, strict, check.Stats{})
	f.warnings.add(warnings{plans: 1, findings: findings[:1], violations: violations})
}

// preferSeriousFindings returns the strict results, without the minor findings of checkers that also have serious
// findings. The outputs show only the first findings of a checker, which must explain why the plan has failed.
func preferSeriousFindings(strict, tolerant check.Summary) (results []check.Result) {
	for _, result := range strict.Results {
		if serious := tolerant.Result(result.Name); serious.Verdict == check.False {
			result = serious
		}
		results = append(results, result)
	}
	return results
}

// hasTooManyWarnings reports whether more than one plan, and more than 1 % of the valid plans, have a warning.
func (f *Found) hasTooManyWarnings() bool {
	return f.warnings.plans > 1 && 100*f.warnings.plans > f.Runs-f.InvalidPlans
}

// withWarningLimit returns f, or a copy in which the warnings are violations if there are too many.
func (f *Found) withWarningLimit() *Found {
	if !f.hasTooManyWarnings() {
		return f
	}
	failed := newFound(f.Config, Player{What: f.What, Unit: f.Unit})
	failed.Add(f)
	failed.Add(f.warnings.violations)
	failed.warnings.findings = nil
	return failed
}
