package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Totals has the numbers in the headline of the report.
type Totals struct {
	Acquisitions int `json:"acquisitions"`
	Faults       int `json:"faults"`
	Kinds        int `json:"kinds"`
	DoubleGrants int `json:"double_grants"`
	StaleWrites  int `json:"stale_writes"`
	// Caught and Controls also count the rungs of the ladder that have a flaw.
	Caught   int `json:"controls_caught"`
	Controls int `json:"controls"`
}

// Totals adds up the results of all tiers, controls and rungs.
func (r *Report) Totals() (t Totals) {
	kinds := map[string]bool{}
	for _, tier := range r.Tiers {
		t.Acquisitions += tier.Holds
		t.DoubleGrants += tier.DoubleGrants
		t.StaleWrites += tier.StaleWrites
		for kind, n := range tier.Faults {
			t.Faults += n
			if n > 0 {
				kinds[kind] = true
			}
		}
	}
	t.Kinds = len(kinds)
	t.Controls = len(r.Controls) + len(filter(r.Ladder, func(g Rung) bool { return g.Flaw != "" }))
	t.Caught = len(filter(r.Controls, func(c Control) bool { return c.Caught })) +
		len(filter(r.Ladder, func(g Rung) bool { return g.Flaw != "" && g.Found }))
	return t
}

// String returns the headline of the report.
func (t Totals) String() string {
	controls := ifElse(t.Controls > 0, fmt.Sprintf("%d/%d controls caught", t.Caught, t.Controls), "no controls run")
	return fmt.Sprintf("%s, %s of %s, %s, %s; %s",
		count(t.Acquisitions, "acquisition"), count(t.Faults, "fault"), count(t.Kinds, "kind"),
		count(t.DoubleGrants, "double grant"), count(t.StaleWrites, "stale write"), controls)
}

// Claim is the verdict on one of the claims, over all that ran.
type Claim struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
}

// Claims returns the combined verdict on each claim that has a check, sorted by name.
func (r *Report) Claims() (list []Claim) {
	all := map[string]Verdict{}
	for _, t := range r.Tiers {
		for _, c := range t.Checks {
			all[c.Claim] = cmp.Or(all[c.Claim], NotClaimed).And(c.Verdict)
		}
	}
	delete(all, "")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, Claim{name, all[name]})
	}
	return list
}

// And returns the worse of two verdicts. The result is NotClaimed only if both verdicts are.
func (v Verdict) And(w Verdict) Verdict {
	for _, worst := range []Verdict{Violated, Undecided, OK} {
		if v.known() == worst || w.known() == worst {
			return worst
		}
	}
	return NotClaimed
}

// judgement collects the reasons why a run is not OK, under the verdict to which each reason leads.
type judgement map[Verdict][]string

// addIf records a reason for the verdict v if the condition is true.
func (j judgement) addIf(v Verdict, condition bool, format string, args ...any) {
	if condition {
		j[v] = append(j[v], fmt.Sprintf(format, args...))
	}
}

// addVerdict records a reason if v is violated or undecided. The argument what names the part that was judged.
func (j judgement) addVerdict(v Verdict, what string) {
	j.addIf(Violated, v == Violated, "%s: violated.", what)
	j.addIf(Undecided, v.known() == Undecided, "%s: could not be decided.", what)
}

// Judge returns the verdict on the whole run, and a sentence for each reason why it is not OK. A run that tested too
// little, or whose checkers missed a control, is Undecided at best.
func (r *Report) Judge() (Verdict, []string) {
	j := judgement{}
	for _, t := range r.Tiers {
		j.addTier(t)
	}
	j.addIf(Undecided, !slices.ContainsFunc(r.Tiers, func(t Tier) bool { return t.Runs > 0 }), "Nothing was run.")
	for _, s := range r.Skipped {
		j.addIf(Undecided, s.Failed, "%s could not be run: %s", s.What, s.Why)
	}
	for _, c := range r.Matrix {
		for i, v := range []Verdict{c.C1, c.C2, cmp.Or(c.C3, NotClaimed), cmp.Or(c.C4, NotClaimed)} {
			j.addVerdict(v, fmt.Sprintf("C%d under %s (%s)", i+1, c.Fault, c.Config))
		}
	}
	for _, c := range r.Controls {
		j.addIf(Undecided, !c.Caught, "The control %q was not caught, so the suite may be blind to such a flaw.", c.Name)
	}
	for _, g := range r.Ladder {
		j.addIf(Undecided, g.Flaw != "" && !g.Found, "The flaw of the rung %q was not found, so the suite may be blind to it.", g.Name)
		j.addIf(Violated, g.Flaw == "" && g.Found, "The rung %q must have no flaw: %s", g.Name, g.Evidence)
	}
	verdict := OK
	for v := range j {
		verdict = verdict.And(v)
	}
	return verdict, append(j[Violated], j[Undecided]...)
}

func (j judgement) addTier(t Tier) {
	for _, c := range t.Checks {
		j.addVerdict(c.Verdict, t.Name+": "+c.Name+ifElse(c.Claim != "", " ("+c.Claim+")", ""))
	}
	// A counted violation fails the run even if no check reports it.
	reported := slices.ContainsFunc(t.Checks, func(c Check) bool { return c.Verdict == Violated })
	j.addIf(Violated, t.DoubleGrants+t.StaleWrites > 0 && !reported,
		"%s: %s and %s, though no check says so.", t.Name, count(t.DoubleGrants, "double grant"), count(t.StaleWrites, "stale write"))
	for _, f := range t.Coverage {
		j.addIf(Undecided, f.Got < f.Want, "%s: too little was covered: %s %s, at least %s wanted.", t.Name, number(f.Got), f.Name, number(f.Want))
	}
	// An error means that something went untested, and a failed process may not have delivered all its records.
	for _, e := range t.Errors {
		j.addIf(Undecided, true, "%s: something could not be done: %s", t.Name, e)
	}
	j.addIf(Undecided, t.Runs > 0 && len(t.Checks) == 0, "%s: no checker looked at it.", t.Name)
}

// All returns the number of findings, including those that Findings omits.
func (c Check) All() int { return max(c.Found, len(c.Findings)) }

// known returns v if it is one of the defined verdicts, and otherwise Undecided.
func (v Verdict) known() Verdict {
	return ifElse(v == OK || v == Violated || v == NotClaimed, v, Undecided)
}
