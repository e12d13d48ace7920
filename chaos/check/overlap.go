package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// overlap is C1: of one name, the intervals in which holders believed never overlap, but
// for those of shared holds among one another; and of a semaphore there are never more
// than it has permits.
func (r run) overlap() Result {
	var found findings
	for _, crowd := range history.Crowds(r.records) {
		other, h := crowd.Other, crowd.Hold
		believed := fmt.Sprintf("%s believed in it from %v to %v", who(other), other.Return, history.End(other))
		if h.Mode == history.Permit {
			found.add(TooMany, about(other, h),
				"%s: %s was granted a permit at %v (token %d), which made %d holders of %d permits; one of the others is that of: %s",
				h.Name, who(h), h.Return, h.Token, crowd.Holders, crowd.Room, believed)
		} else {
			found.add(DoubleGrant, about(other, h), "%s: %s was granted the lock at %v while %s (tokens %d and %d)",
				h.Name, who(h), h.Return, believed, h.Token, other.Token)
		}
	}
	return r.withAllHolders(found.into(Result{Name: "overlap", Claim: C1, Waived: !r.Leases, Checked: len(r.of(history.Hold))}))
}

// withAllHolders gives each finding about a permit too many the records of all that held the name
// then, since any two of them may be within their rights. It is called for the few findings that a
// result keeps: for every crowd it would cost the square of the number of holders.
func (r run) withAllHolders(result Result) Result {
	for i, f := range result.Findings {
		if f.Kind != TooMany {
			continue
		}
		var whole findings
		whole.add(f.Kind, r.holdersUpTo(f.Records[len(f.Records)-1]), "%s", f.Text)
		result.Findings[i] = whole[0]
	}
	return result
}

// holdersUpTo returns the holds of the name that were open when last began, followed by last.
func (r run) holdersUpTo(last history.Record) (open []history.Record) {
	for _, h := range history.Held(r.records) {
		if h.Name != last.Name {
			continue
		}
		if h.Client == last.Client && h.Call == last.Call && h.Return == last.Return && h.Token == last.Token {
			break
		}
		if history.End(h) > last.Return {
			open = append(open, h)
		}
	}
	return append(open, last)
}

// model asks for one order of all holds of a name, each granted at a moment between its call and
// its return, that a lock with leases could have played, by the rules that are claimed. It needs
// no search: leases fit unless there is a crowd, and tokens allow one order only. Its claim is C1
// where that is claimed, unless tokens alone are out of order.
func (r run) model() Result {
	const text = "%s: no order of the holds explains the history: that of %s, granted between %v and %v with token %d, has no place, since %s"
	var found findings
	holds, claim := history.Held(r.records), C1
	for _, ofName := range byName(holds) {
		if crowds := history.Crowds(ofName); r.Leases && len(crowds) > 0 {
			h := crowds[0].Hold
			found.add(NoOrder, about(crowds[0].Other, h), text, h.Name, who(h), h.Call, h.Return, h.Token,
				"the lease of the holder before had not ended")
		} else if h, is := r.misplaced(ofName); r.Tokens && is {
			found.add(NoTokenOrder, about(h), text, h.Name, who(h), h.Call, h.Return, h.Token, "their tokens do not grow")
		}
	}
	if !r.Leases || slices.Equal(Kinds(found), []Kind{NoTokenOrder}) {
		claim = C2
	}
	return found.into(Result{Name: "model", Claim: claim, Waived: !r.Leases && !r.Tokens, Checked: len(holds)})
}

// misplaced plays holds in the order of their tokens, and returns the first that came too early
// for its place. An exclusive hold comes after all with smaller tokens; another after the last
// exclusive one, and so after the readers before that, which no comparison of two holds shows.
func (r run) misplaced(holds []history.Record) (history.Record, bool) {
	slices.SortFunc(holds, func(a, b history.Record) int {
		return cmp.Or(cmp.Compare(a.Token, b.Token), cmp.Compare(a.Mode, b.Mode))
	})
	var all, writer struct { // the latest and largest of all until now, and until the last exclusive hold
		called, got time.Duration
		token       uint64
	}
	for _, h := range holds {
		before := writer
		if h.Mode == history.Exclusive {
			before = all
		}
		if h.Return < before.called || r.Leases && history.End(h) <= before.got || h.Mode != history.Permit && h.Token == before.token {
			return h, true
		}
		if h.Mode != history.Permit {
			all.called = max(all.called, h.Call)
			all.got = max(all.got, h.Return)
			all.token = h.Token
		}
		if h.Mode == history.Exclusive {
			writer = all
		}
	}
	return history.Record{}, false
}
