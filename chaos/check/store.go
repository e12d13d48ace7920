package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// checkStore checks fencing (C2) at the store. In the order in which the store accepted the accesses to a name,
//   - tokens never decrease;
//   - each read returns the value of the last write;
//   - each write increments the value of the last write, which its client had read, so that no update is lost;
//   - the final value is that of the last write.
//
// The store numbers the accesses that it accepts, and the recorded numbers may have gaps. An access without an answer
// can explain a gap, and so can an access whose client was killed before recording it. Any other gap makes the verdict
// Unknown.
func (r run) checkStore() Result {
	var found findings
	// kills counts the killed clients, which may have made accesses without recording them.
	kills := 0
	for _, rec := range r.records {
		killed := rec.Kind == history.Fault && strings.HasSuffix(rec.Text, string(fault.KillClient))
		if killed || rec.Kind == history.Hold && rec.How == history.Crashed {
			kills++
		}
	}
	accesses := r.recordsOf(history.Read, history.Write, history.Final)
	missing, unexplainedWrites := 0, 0
	for _, ofName := range byName(accesses) {
		e := storeEntry{found: &found}
		e.replay(ofName, kills)
		missing += max(0, e.missing)
		unexplainedWrites += e.unexplainedWrites
	}
	// A killed client loses at most two records, one for its read and one for its write.
	if missing > 2*kills || unexplainedWrites > kills {
		found.add(Missing, nil,
			"the history is missing %d accesses that the store accepted (including at least %d"+
				" writes), more than %d killed clients can account for",
			missing, unexplainedWrites, kills)
	}
	return found.toResult(Result{Name: "store", Claim: C2, Waived: !r.Tokens, Checked: len(accesses)})
}

// hugeGap is more accesses than any history can explain. Gaps are capped at this size so that their sum cannot
// overflow.
const hugeGap = 4 * history.MaxRecords

// storeEntry replays the accesses to one name in the store. It compares each access with the state after the previous
// access, and counts the accesses that must have happened in between.
type storeEntry struct {
	found *findings
	// maxToken is the largest token that the store has accepted.
	maxToken uint64
	// last is the last accepted access, and lastWrite is the last accepted write.
	last, lastWrite history.Record

	// unanswered has the Saw values of the unanswered writes that may still explain a gap, sorted and without
	// duplicates.
	unanswered []int64
	// missing is the number of accesses in gaps, minus the number of unanswered accesses.
	missing int
	// unexplainedWrites is the number of writes in gaps that no record explains.
	unexplainedWrites int
}

// replay checks the accesses to a name in the order in which the store accepted them.
func (e *storeEntry) replay(accesses []history.Record, kills int) {
	var accepted []history.Record
	var final *history.Record
	for _, r := range accesses {
		switch {
		case r.Kind == history.Final:
			final = &r
		case r.Outcome == history.Unknown:
			e.missing--
			if r.Kind == history.Write {
				e.unanswered = append(e.unanswered, r.Saw)
			}
		case r.Outcome == history.OK && r.Order < 1:
			e.found.add(Undecided, recordList(r), "%s: %s was accepted by the store but has no sequence number", r.Name, describeAccess(r))
		case r.Outcome == history.OK:
			accepted = append(accepted, r)
		}
	}
	slices.Sort(e.unanswered)
	e.unanswered = slices.Compact(e.unanswered)
	slices.SortStableFunc(accepted, func(a, b history.Record) int { return cmp.Compare(a.Order, b.Order) })
	for _, r := range accepted {
		e.accept(r)
	}
	if final != nil {
		e.checkFinal(*final, kills-e.unexplainedWrites)
	}
}

// accept checks the next accepted access and advances the state.
func (e *storeEntry) accept(r history.Record) {
	gap := r.Order - e.last.Order - 1
	value := e.last.Value
	pair := recordList(e.last, r)
	if gap < 0 {
		e.found.add(WrongValue, pair, "%s: the store accepted two accesses with sequence number %d (by %s at %v and by %s at %v)",
			r.Name, r.Order, clientLabel(e.last), e.last.Call, clientLabel(r), r.Call)
		return
	}
	if r.Token < e.maxToken {
		e.found.add(StaleAccess, pair, "%s: the store accepted %s with token %d, after it had seen token %d (access %d)",
			r.Name, describeAccess(r), r.Token, e.maxToken, r.Order)
	}
	observed := r.Value
	if r.Kind == history.Write {
		observed = r.Saw
	}
	switch {
	case r.Kind == history.Write && r.Value != r.Saw+1:
		e.found.add(WrongValue, pair, "%s: %s did not increment the value by one", r.Name, describeAccess(r))
	case observed < value:
		e.found.add(LostUpdate, recordList(e.lastWrite, r), "%s: lost update: %s occurred after %d had been written by %s",
			r.Name, describeAccess(r), value, clientLabel(e.lastWrite))
	case observed > value+gap:
		e.found.add(WrongValue, pair, "%s: %s is inconsistent with the previous value %d and the %d unrecorded accesses in between",
			r.Name, describeAccess(r), value, gap)
	default:
		e.missing += int(min(gap, hugeGap))
		e.unexplainedWrites += int(min(e.unexplained(value, observed), hugeGap))
	}
	e.maxToken = max(e.maxToken, r.Token)
	e.last = r
	if r.Kind == history.Write {
		e.lastWrite = r
	}
}

// unexplained returns how many of the writes between two values are not explained by an unanswered write. It consumes
// the unanswered writes that had read less than the new value. It does not step through the values, because a damaged
// history may have a gap of any size.
func (e *storeEntry) unexplained(from, to int64) int64 {
	writes := to - from
	for len(e.unanswered) > 0 && e.unanswered[0] < to {
		if e.unanswered[0] >= from {
			writes--
		}
		e.unanswered = e.unanswered[1:]
	}
	return writes
}

// checkFinal compares the final value in the store with the value of the last recorded access. Unanswered writes and
// writes of killed clients may have followed that access.
func (e *storeEntry) checkFinal(final history.Record, kills int) {
	unexplained := e.unexplained(e.last.Value, final.Value)
	if unexplained < 0 || unexplained > int64(max(kills, 0)) {
		e.found.add(LostUpdate, recordList(e.lastWrite, final),
			"%s: the final value in the store is %d, but the last accepted write was %d, by %s",
			final.Name, final.Value, e.last.Value, clientLabel(e.lastWrite))
	}
}

func describeAccess(r history.Record) string {
	if r.Kind == history.Write {
		return fmt.Sprintf("a write of %d by %s (which had read %d)", r.Value, clientLabel(r), r.Saw)
	}
	return fmt.Sprintf("a read of %d by %s", r.Value, clientLabel(r))
}
