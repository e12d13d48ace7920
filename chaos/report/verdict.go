package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Totals are the numbers of the top line.
type Totals struct {
	Acquisitions int `json:"acquisitions"`
	Faults       int `json:"faults"`
	Kinds        int `json:"kinds"`
	DoubleGrants int `json:"double_grants"`
	StaleWrites  int `json:"stale_writes"`
	Caught       int `json:"controls_caught"` // rungs with a flaw included
	Controls     int `json:"controls"`
}

// Totals adds up what ran.
func (r *Report) Totals() (t Totals) {
	kinds := map[string]bool{}
	for _, tier := range r.Tiers {
		t.Acquisitions += tier.Holds
		t.DoubleGrants += tier.DoubleGrants
		t.StaleWrites += tier.StaleWrites
		for kind, n := range tier.Faults {
			if t.Faults += n; n > 0 {
				kinds[kind] = true
			}
		}
	}
	t.Kinds = len(kinds)
	t.Controls = len(r.Controls) + len(those(r.Ladder, func(g Rung) bool { return g.Flaw != "" }))
	t.Caught = len(those(r.Controls, func(c Control) bool { return c.Caught })) +
		len(those(r.Ladder, func(g Rung) bool { return g.Flaw != "" && g.Found }))
	return t
}

// String is the top line.
func (t Totals) String() string {
	controls := when(t.Controls > 0, fmt.Sprintf("%d/%d controls caught", t.Caught, t.Controls), "no controls run")
	return fmt.Sprintf("%s, %s of %s, %s, %s; %s",
		count(t.Acquisitions, "acquisition"), count(t.Faults, "fault"), count(t.Kinds, "kind"),
		count(t.DoubleGrants, "double grant"), count(t.StaleWrites, "stale write"), controls)
}

// Claim is the verdict on one of the claims, over all that ran.
type Claim struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
}

// Claims are those that any check was about, in their order.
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

// And is the verdict on two things at once. What is not claimed decides nothing.
func (v Verdict) And(w Verdict) Verdict {
	for _, worst := range []Verdict{Violated, Undecided, OK} {
		if v.known() == worst || w.known() == worst {
			return worst
		}
	}
	return NotClaimed
}

// judgement is reasons, by the verdict that they lead to.
type judgement map[Verdict][]string

// add takes a reason if something is so.
func (j judgement) add(v Verdict, so bool, format string, args ...any) {
	if so {
		j[v] = append(j[v], fmt.Sprintf(format, args...))
	}
}

// take judges one verdict of a part that what names.
func (j judgement) take(v Verdict, what string) {
	j.add(Violated, v == Violated, "%s: violated.", what)
	j.add(Undecided, v.known() == Undecided, "%s: could not be decided.", what)
}

// Judge gives the verdict on the whole run, and in a sentence each why it is
// not OK. A run that looked at too little, or whose checkers miss a control,
// has not decided anything.
func (r *Report) Judge() (Verdict, []string) {
	j := judgement{}
	for _, t := range r.Tiers {
		j.tier(t)
	}
	j.add(Undecided, !slices.ContainsFunc(r.Tiers, func(t Tier) bool { return t.Runs > 0 }), "Nothing was run.")
	for _, s := range r.Skipped {
		j.add(Undecided, s.Failed, "%s could not be run: %s", s.What, s.Why)
	}
	for _, c := range r.Matrix {
		for i, v := range []Verdict{c.C1, c.C2, cmp.Or(c.C3, NotClaimed), cmp.Or(c.C4, NotClaimed)} {
			j.take(v, fmt.Sprintf("C%d under %s (%s)", i+1, c.Fault, c.Config))
		}
	}
	for _, c := range r.Controls {
		j.add(Undecided, !c.Caught, "The control %q was not caught, so the suite may be blind to such a flaw.", c.Name)
	}
	for _, g := range r.Ladder {
		j.add(Undecided, g.Flaw != "" && !g.Found, "The flaw of the rung %q was not found, so the suite may be blind to it.", g.Name)
		j.add(Violated, g.Flaw == "" && g.Found, "The rung %q must have no flaw: %s", g.Name, g.Evidence)
	}
	verdict := OK
	for v := range j {
		verdict = verdict.And(v)
	}
	return verdict, append(j[Violated], j[Undecided]...)
}

func (j judgement) tier(t Tier) {
	for _, c := range t.Checks {
		j.take(c.Verdict, t.Name+": "+c.Name+when(c.Claim != "", " ("+c.Claim+")", ""))
	}
	// A count is believed without a check that says the same.
	said := slices.ContainsFunc(t.Checks, func(c Check) bool { return c.Verdict == Violated })
	j.add(Violated, t.DoubleGrants+t.StaleWrites > 0 && !said,
		"%s: %s and %s, though no check says so.", t.Name, count(t.DoubleGrants, "double grant"), count(t.StaleWrites, "stale write"))
	for _, f := range t.Coverage {
		j.add(Undecided, f.Got < f.Want, "%s: too little was covered: %s %s, at least %s wanted.", t.Name, number(f.Got), f.Name, number(f.Want))
	}
	for _, e := range t.Errors { // it was not tried, and a process that failed may have had more to tell
		j.add(Undecided, true, "%s: something could not be done: %s", t.Name, e)
	}
	j.add(Undecided, t.Runs > 0 && len(t.Checks) == 0, "%s: no checker looked at it.", t.Name)
}

// All is the number of findings, kept or not.
func (c Check) All() int { return max(c.Found, len(c.Findings)) }

// known is the verdict with all that is none of them made Undecided.
func (v Verdict) known() Verdict {
	return when(v == OK || v == Violated || v == NotClaimed, v, Undecided)
}
