package report

import (
	"cmp"
	"fmt"
	"slices"
)

// result is the verdict on one requirement of a run. Both the verdict of the run and the test cases of junit.xml are
// derived from the results, so they cannot disagree.
type result struct {
	// suite is the name of a tier or of another part of the run.
	suite, name string
	verdict     Verdict
	// reason is the explanation to give if the verdict is not OK.
	reason   string
	findings []shownFinding
	// redundant says that a check already reports the same verdict on the same property.
	redundant bool
}

// runSuite is the suite of the results that concern the run as a whole.
const runSuite = "run"

// resultList collects the results of a report.
type resultList struct {
	results []result
	// propertyName converts an identifier such as "C1" to the name that the results use.
	propertyName func(claim string) string
}

// results evaluates every requirement of the run.
func (r *Report) results(propertyName func(string) string) []result {
	l := resultList{propertyName: propertyName}
	for _, t := range r.Tiers {
		l.addTier(t)
	}
	ran := slices.ContainsFunc(r.Tiers, func(t Tier) bool { return t.Runs > 0 })
	l.add(runSuite, "at least one tier ran", ifElse(ran, OK, Undecided), "No tests were run.")
	for _, s := range r.Skipped {
		if s.Failed {
			l.add(runSuite, s.What, Undecided, fmt.Sprintf("%s could not be run: %s", s.What, s.Why))
		} else {
			l.add(runSuite, s.What, NotClaimed, s.Why)
		}
	}
	l.addMatrix(r.Matrix, r.Claims())
	for _, c := range r.Controls {
		reason := fmt.Sprintf("The negative control %q was not caught, so the suite may be unable to detect this kind of bug.", c.Name)
		l.add("controls", c.Name, ifElse(c.Caught, OK, Undecided), reason)
	}
	for _, g := range r.Ladder {
		l.addRung(g)
	}
	return l.results
}

func (l *resultList) add(suite, name string, verdict Verdict, reason string) {
	l.results = append(l.results, result{suite: suite, name: name, verdict: verdict, reason: reason})
}

func (l *resultList) addTier(t Tier) {
	for _, c := range t.Checks {
		name := c.Name
		if c.Claim != "" {
			name += " (" + l.propertyName(c.Claim) + ")"
		}
		l.results = append(l.results, result{
			suite: t.Name, name: name, verdict: c.Verdict.known(),
			reason: c.Verdict.sentence(t.Name + ": " + name), findings: t.findingsOf(c),
		})
	}
	// A counted violation fails the run even if no check reports it.
	reported := slices.ContainsFunc(t.Checks, func(c Check) bool { return c.Verdict == Violated })
	if t.DoubleGrants+t.StaleWrites > 0 && !reported {
		counts := count(t.DoubleGrants, "double grant") + " and " + count(t.StaleWrites, "stale write")
		l.add(t.Name, "counted violations", Violated, fmt.Sprintf("%s: %s were counted, although no check reported a violation.",
			t.Name, counts))
	}
	for _, f := range t.Coverage {
		reason := fmt.Sprintf("%s: insufficient coverage: %s %s, at least %s required.", t.Name, number(f.Got), f.Name, number(f.Want))
		l.add(t.Name, "coverage: "+f.Name, ifElse(f.missed(), Undecided, OK), reason)
	}
	// An error means that something went untested, and a failed process may not have delivered all its records.
	for i, text := range t.Errors {
		l.add(t.Name, fmt.Sprintf("error %d", i+1), Undecided, fmt.Sprintf("%s: the suite encountered an error: %s", t.Name, text))
	}
	if t.Runs > 0 && len(t.Checks) == 0 {
		l.add(t.Name, "checks", Undecided, t.Name+": no checks were run.")
	}
}

// addMatrix adds a result for each property that is violated or undecided in a cell.
func (l *resultList) addMatrix(matrix []Cell, checked []Claim) {
	for _, cell := range matrix {
		for _, claim := range cellClaims(cell) {
			if claim.Verdict == OK || claim.Verdict == NotClaimed {
				continue
			}
			name := fmt.Sprintf("%s under %s (%s)", l.propertyName(claim.Name), cell.Fault, cell.Config)
			l.results = append(l.results, result{
				suite: "faults", name: name, verdict: claim.Verdict,
				reason: claim.Verdict.sentence(name), redundant: slices.Contains(checked, claim),
			})
		}
	}
}

func cellClaims(c Cell) []Claim {
	return []Claim{
		{"C1", c.C1.known()},
		{"C2", c.C2.known()},
		{"C3", cmp.Or(c.C3, NotClaimed).known()},
		{"C4", cmp.Or(c.C4, NotClaimed).known()},
	}
}

func (l *resultList) addRung(g Rung) {
	if g.Flaw == "" {
		reason := fmt.Sprintf("The ladder step %q is expected to pass, but a violation was found: %s", g.Name, g.Evidence)
		l.add("ladder", g.Name, ifElse(g.Found, Violated, OK), reason)
		return
	}
	reason := fmt.Sprintf("The known flaw in the ladder step %q was not found, so the suite may be unable to detect it.", g.Name)
	l.add("ladder", g.Name, ifElse(g.Found, OK, Undecided), reason)
}

func (f Floor) missed() bool { return f.Got < f.Want }

// sentence states the verdict on a subject.
func (v Verdict) sentence(subject string) string {
	if v.known() == Undecided {
		return subject + ": the result is undecided."
	}
	return subject + ": " + string(v) + "."
}

// combine returns the worst verdict of the results, and the reasons why it is not OK. Violations come first.
func combine(results []result) (Verdict, []string) {
	verdict := OK
	reasons := map[Verdict][]string{}
	for _, r := range results {
		verdict = verdict.And(r.verdict)
		reasons[r.verdict] = append(reasons[r.verdict], r.reason)
	}
	return verdict, append(reasons[Violated], reasons[Undecided]...)
}

// shownResults returns the results as people read them: with the names of the properties, and without repetitions.
func (r *Report) shownResults() []result {
	return filter(r.results(property), func(r result) bool { return !r.redundant })
}

// ShownReasons is like Reasons, but is based on shownResults.
func (s summary) ShownReasons() []string {
	_, reasons := combine(s.shownResults())
	return reasons
}
