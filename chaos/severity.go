package chaos

import (
	"cmp"
	"math"
	"slices"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/report"
)

// mostSevereFindings returns the findings to keep for one checker, so that many mild findings cannot displace a
// severe one that occurs later. The first finding of each kind is always kept.
func mostSevereFindings(kept, added []report.Finding) []report.Finding {
	all := slices.Concat(kept, added)
	slices.SortStableFunc(all, func(a, b report.Finding) int { return compareKinds(a.Kind, b.Kind) })
	for i := len(all) - 1; i > 0 && len(all) > maxFindingsPerChecker; i-- {
		if all[i].Kind == all[i-1].Kind {
			all = slices.Delete(all, i, i+1)
		}
	}
	return all
}

// marksBySeverity returns the marks of the plan, the most severe first.
func (x Exhibit) marksBySeverity() []report.Mark {
	return slices.SortedStableFunc(slices.Values(x.Marks), func(a, b report.Mark) int { return compareKinds(a.Kind, b.Kind) })
}

// severityRank returns the rank of the plan's most severe finding. A plan without findings ranks last.
func (x Exhibit) severityRank() int {
	rank := math.MaxInt
	for _, mark := range x.Marks {
		rank = min(rank, check.Kind(mark.Kind).Rank())
	}
	return rank
}

func compareKinds(a, b string) int { return cmp.Compare(check.Kind(a).Rank(), check.Kind(b).Rank()) }
