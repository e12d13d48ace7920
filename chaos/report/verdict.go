package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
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
func (r *Report) Totals() Totals {
	var t Totals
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
	for _, c := range r.Controls {
		t.control(c.Caught)
	}
	for _, rung := range r.Ladder {
		if rung.Flaw != "" {
			t.control(rung.Found)
		}
	}
	return t
}

func (t *Totals) control(caught bool) {
	t.Controls++
	if caught {
		t.Caught++
	}
}

// String is the top line.
func (t Totals) String() string {
	controls := "no controls run"
	if t.Controls > 0 {
		controls = fmt.Sprintf("%d/%d controls caught", t.Caught, t.Controls)
	}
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
	for _, t := range r.Tiers {
		for _, c := range t.Checks {
			if c.Claim == "" {
				continue
			}
			at, known := slices.BinarySearchFunc(list, c.Claim, func(a Claim, name string) int { return strings.Compare(a.Name, name) })
			if !known {
				list = slices.Insert(list, at, Claim{c.Claim, NotClaimed})
			}
			list[at].Verdict = list[at].Verdict.And(c.Verdict)
		}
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

// judgement collects reasons, those of a violation apart: they go first.
type judgement struct{ violated, undecided []string }

func (j *judgement) violate(format string, args ...any) {
	j.violated = append(j.violated, fmt.Sprintf(format, args...))
}

func (j *judgement) doubt(format string, args ...any) {
	j.undecided = append(j.undecided, fmt.Sprintf(format, args...))
}

// take judges one verdict of a part that what names.
func (j *judgement) take(v Verdict, what string) {
	switch v {
	case OK, NotClaimed:
	case Violated:
		j.violate("%s: violated.", what)
	default:
		j.doubt("%s: could not be decided.", what)
	}
}

// Judge gives the verdict on the whole run, and in a sentence each why it is
// not OK. A run that looked at too little, or whose checkers miss a control,
// has not decided anything.
func (r *Report) Judge() (Verdict, []string) {
	var j judgement
	runs := 0
	for _, t := range r.Tiers {
		runs += t.Runs
		j.tier(t)
	}
	if runs == 0 {
		j.doubt("Nothing was run.")
	}
	for _, s := range r.Skipped {
		if s.Failed {
			j.doubt("%s could not be run: %s", s.What, s.Why)
		}
	}
	for _, c := range r.Matrix {
		for i, v := range []Verdict{c.C1, c.C2, cmp.Or(c.C3, NotClaimed), cmp.Or(c.C4, NotClaimed)} {
			j.take(v, fmt.Sprintf("C%d under %s (%s)", i+1, c.Fault, c.Config))
		}
	}
	for _, c := range r.Controls {
		if !c.Caught {
			j.doubt("The control %q was not caught, so the suite may be blind to such a flaw.", c.Name)
		}
	}
	for _, rung := range r.Ladder {
		switch {
		case rung.Flaw != "" && !rung.Found:
			j.doubt("The flaw of the rung %q was not found, so the suite may be blind to it.", rung.Name)
		case rung.Flaw == "" && rung.Found:
			j.violate("The rung %q must have no flaw: %s", rung.Name, rung.Evidence)
		}
	}
	reasons := append(j.violated, j.undecided...)
	switch {
	case len(j.violated) > 0:
		return Violated, reasons
	case len(j.undecided) > 0:
		return Undecided, reasons
	}
	return OK, nil
}

func (j *judgement) tier(t Tier) {
	for _, c := range t.Checks {
		what := t.Name + ": " + c.Name
		if c.Claim != "" {
			what += " (" + c.Claim + ")"
		}
		j.take(c.Verdict, what)
	}
	// A count is believed without a check that says the same.
	if t.DoubleGrants+t.StaleWrites > 0 && !slices.ContainsFunc(t.Checks, func(c Check) bool { return c.Verdict == Violated }) {
		j.violate("%s: %s and %s, though no check says so.", t.Name, count(t.DoubleGrants, "double grant"), count(t.StaleWrites, "stale write"))
	}
	for _, f := range t.Coverage {
		if f.Got < f.Want {
			j.doubt("%s: too little was covered: %s %s, at least %s wanted.", t.Name, number(f.Got), f.Name, number(f.Want))
		}
	}
	// What could not be done was not tried, and a process that failed may have had
	// more to tell.
	for _, e := range t.Errors {
		j.doubt("%s: something could not be done: %s", t.Name, e)
	}
	if t.Runs > 0 && len(t.Checks) == 0 {
		j.doubt("%s: no checker looked at it.", t.Name)
	}
}

// All is the number of findings, kept or not.
func (c Check) All() int { return max(c.Found, len(c.Findings)) }

// known is the verdict with all that is none of them made Undecided.
func (v Verdict) known() Verdict {
	switch v {
	case OK, Violated, NotClaimed:
		return v
	}
	return Undecided
}
