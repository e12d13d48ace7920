package report

import (
	"fmt"
	"slices"
	"strings"
)

// headline says in one line how the run ended. It contains no text from the run, so it needs no escaping.
func (s summary) headline() string {
	findings := s.findings()
	mostSevereIs := func(l level) bool { return len(findings) > 0 && findings[0].Level == l }
	switch {
	case s.Verdict == OK && s.Warnings > 0:
		return "Passed with " + count(s.Warnings, "warning")
	case s.Verdict == OK:
		return "No violation found"
	case s.Verdict == Violated && mostSevereIs(levelFailed):
		return findings[0].Headline()
	case s.Verdict == Violated:
		return "Failed: a property was violated"
	case mostSevereIs(levelUndecided):
		return findings[0].Headline()
	case slices.ContainsFunc(s.Tiers, Tier.missedCoverage):
		return "Undecided: insufficient test coverage"
	}
	return "Undecided"
}

func (t Tier) missedCoverage() bool { return slices.ContainsFunc(t.Coverage, Floor.missed) }

// Subjects names the other lock implementations that the run has tested. It is empty if there are none.
func (s summary) Subjects() string {
	var names []string
	for _, t := range s.Tiers {
		if t.Subject != "" && !slices.Contains(names, t.Subject) {
			names = append(names, t.Subject)
		}
	}
	return strings.Join(names, ", ")
}

// note explains a circumstance of one tier, and says what to do about it.
type note struct {
	Tier string `json:"tier"`
	// Text contains no text from the run, so it needs no escaping.
	Text   string   `json:"text"`
	Errors []string `json:"errors,omitempty"`
}

// notesOn returns the notes on a tier's advice, warnings, unclaimed conflicts, invalid plans and missed coverage.
func (s summary) notesOn(t Tier) (notes []note) {
	add := func(text string, errors ...string) {
		notes = append(notes, note{Tier: t.Name, Text: text, Errors: errors})
	}
	share := func(plans int) string { return fmt.Sprintf("%s of %s", number(plans), count(t.Runs, "plan")) }
	for _, advice := range t.Advice {
		add(advice)
	}
	if t.TooManyWarnings {
		add(share(t.WarnedPlans) + " had a minor timing finding. These findings fail the run because they affect " +
			"more than one plan and more than 1% of all plans.")
	}
	if t.warningCount() > 0 {
		add(share(t.warningCount()) + " had a minor timing finding, which is only a warning. Use --strict to fail on any finding.")
	}
	if t.UnclaimedDoubleGrants > 0 {
		add(count(t.UnclaimedDoubleGrants, "expected double grant") + " did not count as a violation. Two holders are " +
			"possible when a plan deliberately breaks the safety assumptions, for example with a clock jump.")
	}
	if t.UnclaimedStaleWrites > 0 {
		add(count(t.UnclaimedStaleWrites, "expected stale write") + " did not count as a violation. Stale writes are " +
			"possible when a plan runs without fencing tokens.")
	}
	if t.InvalidPlans > 0 {
		add(share(t.InvalidPlans)+" did not count towards coverage, because a fault could not be injected or healed.", t.InjectionErrors...)
	}
	if s.Verdict == Undecided && t.missedCoverage() {
		add("The coverage minimums were not met. " + s.coverageAdvice(t))
	}
	return notes
}

// coverageAdvice gives the likely cause of missed coverage. It names only the flags that the command accepts and that
// help on the tier.
func (s summary) coverageAdvice(t Tier) string {
	const overloaded = "This machine may be overloaded. "
	isReplay := strings.HasPrefix(s.Command, "redlock chaos replay ")
	isSimulated := t.Name == "sim" || t.Name == "stack"
	switch {
	case isReplay && isSimulated:
		return "Increase the duration in the plan, or add a fault at a fixed time if none was injected."
	case isReplay:
		return overloaded + "Run fewer concurrent jobs, or repeat the plan with --times."
	case isSimulated:
		return overloaded + "Use a longer --duration, or run fewer concurrent jobs."
	case t.Name == "nodes":
		return overloaded + "Use a longer --duration, or run fewer concurrent jobs. If the nodes are slow or distant, also use a longer --ttl."
	}
	return overloaded + "Use a longer --duration, run fewer concurrent jobs, or use --tier sim,stack: those tiers run in simulated time."
}
