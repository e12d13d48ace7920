package check

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// checkOverlap checks mutual exclusion (C1): two holds of a lock never overlap unless both are shared, and a semaphore
// never has more holders than permits.
func (r run) checkOverlap() Result {
	var found findings
	for _, crowd := range history.Crowds(r.records) {
		other, h := crowd.Other, crowd.Hold
		otherHold := fmt.Sprintf("%s held it from %v to %v", clientLabel(other), other.Return, history.End(other))
		if h.Mode == history.Permit {
			found.add(TooMany, recordList(other, h),
				"%s: %s acquired a permit at %v (token %d), so the semaphore had %d holders for %d permits; among the other holders, %s",
				h.Name, clientLabel(h), h.Return, h.Token, crowd.Holders, crowd.Room, otherHold)
		} else {
			found.add(DoubleGrant, recordList(other, h), "%s: %s acquired the lock at %v while %s (tokens %d and %d)",
				h.Name, clientLabel(h), h.Return, otherHold, h.Token, other.Token)
		}
	}
	result := found.toResult(Result{Name: "overlap", Claim: C1, Waived: !r.Leases, Checked: len(r.recordsOf(history.Hold))})
	return r.withFaults(r.withAllHolders(result))
}

// maxNamedFaults is the number of faults that the text of a double grant names.
const maxNamedFaults = 3

// withFaults appends to each finding the faults that were in effect between the start of the earlier hold and the
// conflicting grant. The likeliest causes come first: data loss, and then faults that last for a while. Only the few
// findings that a result keeps are handled, because each takes a pass over the history.
func (r run) withFaults(result Result) Result {
	for i, f := range result.Findings {
		granted := f.Records[len(f.Records)-1].Return
		var dataLoss, lasting, instant []string
		for rec, injected := range r.faults {
			switch {
			case rec.Call > granted || rec.Return < f.From:
			case injected.Kind.Forgets():
				dataLoss = append(dataLoss, strconv.Quote(rec.Text))
			case injected.Kind.Instant():
				instant = append(instant, strconv.Quote(rec.Text))
			default:
				lasting = append(lasting, strconv.Quote(rec.Text))
			}
		}
		named := slices.Concat(dataLoss, lasting, instant)
		if len(named) > maxNamedFaults {
			named = append(named[:maxNamedFaults], "and others")
		}
		if len(named) > 0 {
			result.Findings[i].Text += "; faults during that hold: " + strings.Join(named, ", ")
		}
	}
	return result
}

// withAllHolders adds the records of all simultaneous holders to each TooMany finding, since two holders alone need not
// show a violation. It handles only the few findings that a result keeps, because handling every conflict would take
// time quadratic in the number of holders.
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

// checkLinearizable checks that a correct lock with leases could have granted the holds of each name in some order,
// each between its call and its return. Only the properties enabled in the header apply. No search is needed, because
// the leases fit unless conflicting holds overlap, and the tokens allow only one order.
//
// The result counts towards C2 if C1 is waived or only the tokens are out of order, and otherwise towards C1.
func (r run) checkLinearizable() Result {
	const text = "%s: the history is not linearizable: the acquisition by %s between %v and " +
		"%v with token %d cannot be ordered, because %s"
	var found findings
	holds, claim := history.Held(r.records), C1
	for _, ofName := range byName(holds) {
		if crowds := history.Crowds(ofName); r.Leases && len(crowds) > 0 {
			h := crowds[0].Hold
			found.add(NoOrder, recordList(crowds[0].Other, h), text, h.Name, clientLabel(h), h.Call, h.Return, h.Token,
				"the previous holder's lease had not expired")
		} else if h, isMisplaced := r.misplaced(ofName); r.Tokens && isMisplaced {
			found.add(NoTokenOrder, recordList(h), text, h.Name, clientLabel(h), h.Call, h.Return, h.Token, "the tokens would not increase")
		}
	}
	if !r.Leases || slices.Equal(Kinds(found), []Kind{NoTokenOrder}) {
		claim = C2
	}
	return found.toResult(Result{Name: "model", Claim: claim, Waived: !r.Leases && !r.Tokens, Checked: len(holds)})
}

// misplaced replays holds in the order of their tokens, and returns the first hold that happened too early for its
// position. An exclusive hold must follow all holds with smaller tokens. Any other hold must follow the last exclusive
// hold, and therefore also the readers before that hold. Comparing holds in pairs would miss this last condition.
func (r run) misplaced(holds []history.Record) (history.Record, bool) {
	slices.SortFunc(holds, func(a, b history.Record) int {
		return cmp.Or(cmp.Compare(a.Token, b.Token), cmp.Compare(a.Mode, b.Mode))
	})
	// The variable all has the latest times and the largest token so far. The variable writer is a copy of it from the
	// last exclusive hold.
	var all, writer struct {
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
