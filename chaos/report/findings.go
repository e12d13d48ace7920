package report

import (
	"cmp"
	"slices"

	"github.com/quorumlock/redlock/chaos/check"
)

// level says how a finding affects the run. The most severe level is the lowest.
type level int

const (
	levelFailed level = iota
	levelUndecided
	levelWarning
)

func (l level) String() string { return [...]string{"Failed", "Undecided", "Warning"}[l] }

// Class returns the CSS class of the level.
func (l level) Class() string { return [...]string{"violated", "undecided", "warning"}[l] }

// shownFinding is a finding or a warning together with the context that the outputs show.
type shownFinding struct {
	Finding
	Level level
	// Check is empty for a warning.
	Tier, Check string
	// Total counts all findings of the check, or all warnings of the tier.
	Total int
}

// property returns the name of the property with an identifier such as "C1", or the identifier if it is unknown.
func property(claim string) string { return cmp.Or(check.Claim(claim).Property(), claim) }

// Headline says what happened, and which property it concerns. It contains no text from the run, so it needs no
// escaping.
func (f shownFinding) Headline() string {
	what := check.Kind(f.Kind).Headline()
	// These two checks do not examine a history, so their findings have no kind.
	switch f.Check {
	case "process":
		what = "the process that ran a plan " + ifElse(f.Level == levelFailed, "crashed", "did not finish")
	case "oracle":
		what = "votes were counted incorrectly"
	}
	if name := check.Claim(f.Claim).Property(); name != "" {
		what += " (" + name + ")"
	}
	return f.Level.String() + ": " + what
}

func compareFindings(a, b shownFinding) int {
	return cmp.Or(cmp.Compare(a.Level, b.Level), cmp.Compare(check.Kind(a.Kind).Rank(), check.Kind(b.Kind).Rank()))
}

// findingsOf returns the findings of one of the tier's checks, the most severe first.
func (t Tier) findingsOf(c Check) (list []shownFinding) {
	for _, f := range c.Findings {
		f.Claim = cmp.Or(f.Claim, c.Claim)
		isViolation := c.Verdict == Violated && check.Finding{Kind: check.Kind(f.Kind)}.Verdict() == check.False
		list = append(list, shownFinding{
			Finding: f, Level: ifElse(isViolation, levelFailed, levelUndecided), Tier: t.Name, Check: c.Name, Total: c.All(),
		})
	}
	slices.SortStableFunc(list, compareFindings)
	return list
}

func (t Tier) shownWarnings() (list []shownFinding) {
	for _, f := range t.Warnings {
		list = append(list, shownFinding{Finding: f, Level: levelWarning, Tier: t.Name, Total: t.warningCount()})
	}
	return list
}

// warningCount returns the number of plans that passed with a warning.
func (t Tier) warningCount() int {
	if t.TooManyWarnings {
		return 0
	}
	return max(t.WarnedPlans, len(t.Warnings))
}

// findings returns the findings and warnings of all tiers, the most severe first.
func (r *Report) findings() (list []shownFinding) {
	for _, t := range r.Tiers {
		for _, c := range t.Checks {
			list = append(list, t.findingsOf(c)...)
		}
		list = append(list, t.shownWarnings()...)
	}
	slices.SortStableFunc(list, compareFindings)
	return list
}

// FindingGroups groups the findings by tier, check and kind. The most severe group comes first.
func (s summary) FindingGroups() (groups [][]shownFinding) {
	for _, f := range s.findings() {
		i := slices.IndexFunc(groups, func(group []shownFinding) bool {
			return group[0].Tier == f.Tier && group[0].Check == f.Check && group[0].Kind == f.Kind
		})
		if i < 0 {
			groups = append(groups, []shownFinding{f})
		} else {
			groups[i] = append(groups[i], f)
		}
	}
	return groups
}

// examples returns the findings for the short outputs: the first of each group, and every warning.
func (s summary) examples() (list []shownFinding) {
	for _, group := range s.FindingGroups() {
		if group[0].Level == levelWarning {
			list = append(list, group...)
		} else {
			list = append(list, group[0])
		}
	}
	return list
}
