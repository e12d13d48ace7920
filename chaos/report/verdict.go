package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Totals contains the summary counts shown at the top of the report.
type Totals struct {
	Acquisitions int `json:"acquisitions"`
	Faults       int `json:"faults"`
	Kinds        int `json:"kinds"`
	DoubleGrants int `json:"double_grants"`
	StaleWrites  int `json:"stale_writes"`
	// UnclaimedDoubleGrants and UnclaimedStaleWrites are not included in DoubleGrants and StaleWrites. See [Tier].
	UnclaimedDoubleGrants int `json:"unclaimed_double_grants,omitempty"`
	UnclaimedStaleWrites  int `json:"unclaimed_stale_writes,omitempty"`
	// Caught and Controls include both the negative controls and the flawed lock designs in the ladder.
	Caught   int `json:"controls_caught"`
	Controls int `json:"controls"`
}

// Totals aggregates the results of all tiers, negative controls and ladder steps.
func (r *Report) Totals() (t Totals) {
	kinds := map[string]bool{}
	for _, tier := range r.Tiers {
		t.Acquisitions += tier.Holds
		t.DoubleGrants += tier.DoubleGrants
		t.StaleWrites += tier.StaleWrites
		t.UnclaimedDoubleGrants += tier.UnclaimedDoubleGrants
		t.UnclaimedStaleWrites += tier.UnclaimedStaleWrites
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

// String formats the totals as a one-line summary.
func (t Totals) String() string {
	controls := ifElse(t.Controls > 0, fmt.Sprintf("%d/%d negative controls caught", t.Caught, t.Controls), "no negative controls run")
	return fmt.Sprintf("%s, %s of %s, %s; %s",
		count(t.Acquisitions, "acquisition"), count(t.Faults, "fault"), count(t.Kinds, "kind"), t.Conflicts(), controls)
}

// Conflicts formats the observed numbers of double grants and stale writes, such as "2 double grants (2 expected), 0
// stale writes". An event is expected if its plan does not claim the property.
func (t Totals) Conflicts() string {
	return t.doubleGrants().String() + ", " + t.staleWrites().String()
}

func (t Totals) doubleGrants() conflictCount {
	return conflictCount{Noun: "double grant", Violations: t.DoubleGrants, Unclaimed: t.UnclaimedDoubleGrants}
}

func (t Totals) staleWrites() conflictCount {
	return conflictCount{Noun: "stale write", Violations: t.StaleWrites, Unclaimed: t.UnclaimedStaleWrites}
}

// conflictCount counts either double grants or stale writes.
type conflictCount struct {
	Noun                  string
	Violations, Unclaimed int
}

// Observed returns the number of events, whether or not they violate a guarantee.
func (c conflictCount) Observed() int { return c.Violations + c.Unclaimed }

// Remark says how many of the events violate no guarantee. It returns "" if there are none.
func (c conflictCount) Remark() string {
	if c.Unclaimed == 0 {
		return ""
	}
	return number(c.Unclaimed) + " expected"
}

func (c conflictCount) String() string {
	text := count(c.Observed(), c.Noun)
	if remark := c.Remark(); remark != "" {
		text += " (" + remark + ")"
	}
	return text
}

// Claim is the overall verdict for a property.
type Claim struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
}

// Claims returns the combined verdict for each property that has a check, sorted by name.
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

// And returns the more severe of two verdicts. It returns NotClaimed only if both are NotClaimed.
func (v Verdict) And(w Verdict) Verdict {
	for _, worst := range []Verdict{Violated, Undecided, OK} {
		if v.known() == worst || w.known() == worst {
			return worst
		}
	}
	return NotClaimed
}

// Judge returns the overall verdict and, unless it is OK, the reasons for it. A run with insufficient coverage or a
// missed negative control is Undecided, or Violated if it also found a violation.
func (r *Report) Judge() (Verdict, []string) {
	// Programs read these reasons in summary.json, so they refer to the properties as C1 to C4.
	return combine(r.results(func(claim string) string { return claim }))
}

// All returns the number of findings, including those that Findings omits.
func (c Check) All() int { return max(c.Found, len(c.Findings)) }

// known returns v if it is one of the defined verdicts, and otherwise Undecided.
func (v Verdict) known() Verdict {
	return ifElse(v == OK || v == Violated || v == NotClaimed, v, Undecided)
}
