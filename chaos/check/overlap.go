package check

import (
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/chaos/history"
)

// overlap is C1: of one name, the intervals in which holders believed never overlap, but
// for those of shared holds among one another; and of a semaphore there are never more
// than it has permits. (If its number is changed, more than the largest in use.)
func (r run) overlap() Result {
	var found findings
	holds := r.of(history.Hold)
	for _, pair := range history.Overlaps(holds) {
		a, b := pair[0], pair[1]
		found.add(DoubleGrant, about(a, b), "%s: %s was granted the lock at %v while %s (tokens %d and %d)",
			a.Name, who(b), b.Return, believed(a), b.Token, a.Token)
	}
	checked := len(holds)
	permits := slices.DeleteFunc(holds, func(h history.Record) bool { return h.Mode != history.Permit })
	for _, ofName := range byName(history.Held(permits)) {
		countPermits(ofName, &found)
	}
	return found.into(Result{Name: "overlap", Claim: C1, Waived: !r.Leases, Checked: checked})
}

// countPermits looks how many were held at the moment in which each began.
func countPermits(permits []history.Record, found *findings) {
	var held []history.Record // the latest first
	for _, p := range permits {
		held = slices.DeleteFunc(slices.Insert(held, 0, p), func(h history.Record) bool { return end(h) <= p.Return })
		most := 1
		for _, h := range held {
			most = max(most, h.Permits)
		}
		if len(held) > most {
			found.add(TooMany, slices.Clone(held),
				"%s: %s was granted a permit at %v (token %d), the %dth of %d at that moment; one of the others is that of: %s",
				p.Name, who(p), p.Return, p.Token, len(held), most, believed(held[1]))
		}
	}
}

// believed is a hold in a sentence.
func believed(r history.Record) string {
	from, to := r.Believed()
	return fmt.Sprintf("%s believed in it from %v to %v", who(r), from, to)
}
