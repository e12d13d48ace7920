package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// store checks C2 from the point of view of the store. In the order in which the store accepted the accesses to a name,
//   - no token is below one before it;
//   - each read gives the value of the last write, and each write adds one to
//     the value of the last write, which its client had read: no lost update;
//   - the value in the end is that of the last write.
//
// The store numbers the accesses that it accepts, and the recorded numbers may have gaps. An access without an answer
// can explain a gap, and so can an access whose client was killed before recording it. Any other gap makes the verdict
// Unknown.
func (r run) store() Result {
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
		c := cell{found: &found}
		c.replay(ofName, kills)
		missing += max(0, c.missing)
		unexplainedWrites += c.unexplainedWrites
	}
	// A killed client loses at most two records, one for its read and one for its write.
	if missing > 2*kills || unexplainedWrites > kills {
		found.add(Missing, nil,
			"the history is missing %d accesses that the store accepted (including at least %d"+
				" writes), more than %d killed clients can account for",
			missing, unexplainedWrites, kills)
	}
	return found.into(Result{Name: "store", Claim: C2, Waived: !r.Tokens, Checked: len(accesses)})
}

// hugeGap is more accesses than any history can explain. Gaps are capped at this size so that their sum cannot
// overflow.
const hugeGap = 4 * history.MaxRecords

// cell replays the accesses to one name in the store. It compares each access with the state after the previous access,
// and counts the accesses that must have happened in between.
type cell struct {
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
func (c *cell) replay(accesses []history.Record, kills int) {
	var accepted []history.Record
	var final *history.Record
	for _, r := range accesses {
		switch {
		case r.Kind == history.Final:
			final = &r
		case r.Outcome == history.Unknown:
			c.missing--
			if r.Kind == history.Write {
				c.unanswered = append(c.unanswered, r.Saw)
			}
		case r.Outcome == history.OK && r.Order < 1:
			c.found.add(Undecided, about(r), "%s: %s was accepted by the store but has no sequence number", r.Name, describeAccess(r))
		case r.Outcome == history.OK:
			accepted = append(accepted, r)
		}
	}
	slices.Sort(c.unanswered)
	c.unanswered = slices.Compact(c.unanswered)
	slices.SortStableFunc(accepted, func(a, b history.Record) int { return cmp.Compare(a.Order, b.Order) })
	for _, r := range accepted {
		c.accept(r)
	}
	if final != nil {
		c.checkFinal(*final, kills-c.unexplainedWrites)
	}
}

// accept checks the next accepted access and advances the state.
func (c *cell) accept(r history.Record) {
	gap := r.Order - c.last.Order - 1
	value := c.last.Value
	pair := about(c.last, r)
	if gap < 0 {
		c.found.add(WrongValue, pair, "%s: the store accepted two accesses with sequence number %d (by %s at %v and by %s at %v)",
			r.Name, r.Order, who(c.last), c.last.Call, who(r), r.Call)
		return
	}
	if r.Token < c.maxToken {
		c.found.add(StaleAccess, pair, "%s: the store accepted %s with token %d, after it had seen token %d (access %d)",
			r.Name, describeAccess(r), r.Token, c.maxToken, r.Order)
	}
	observed := r.Value
	if r.Kind == history.Write {
		observed = r.Saw
	}
	switch {
	case r.Kind == history.Write && r.Value != r.Saw+1:
		c.found.add(WrongValue, pair, "%s: %s did not increment the value by one", r.Name, describeAccess(r))
	case observed < value:
		c.found.add(LostUpdate, about(c.lastWrite, r), "%s: lost update: %s occurred after %d had been written by %s",
			r.Name, describeAccess(r), value, who(c.lastWrite))
	case observed > value+gap:
		c.found.add(WrongValue, pair, "%s: %s is inconsistent with the previous value %d and the %d unrecorded accesses in between",
			r.Name, describeAccess(r), value, gap)
	default:
		c.missing += int(min(gap, hugeGap))
		c.unexplainedWrites += int(min(c.unexplained(value, observed), hugeGap))
	}
	c.maxToken = max(c.maxToken, r.Token)
	c.last = r
	if r.Kind == history.Write {
		c.lastWrite = r
	}
}

// unexplained returns how many of the writes between two values are not explained by an unanswered write. It consumes
// the unanswered writes that had read less than the new value. It does not step through the values, because a damaged
// history may have a gap of any size.
func (c *cell) unexplained(from, to int64) int64 {
	writes := to - from
	for len(c.unanswered) > 0 && c.unanswered[0] < to {
		if c.unanswered[0] >= from {
			writes--
		}
		c.unanswered = c.unanswered[1:]
	}
	return writes
}

// checkFinal compares the final value in the store with the value of the last recorded access. Unanswered writes and
// writes of killed clients may have followed that access.
func (c *cell) checkFinal(final history.Record, kills int) {
	unexplained := c.unexplained(c.last.Value, final.Value)
	if unexplained < 0 || unexplained > int64(max(kills, 0)) {
		c.found.add(LostUpdate, about(c.lastWrite, final),
			"%s: the final value in the store is %d, but the last accepted write was %d, by %s",
			final.Name, final.Value, c.last.Value, who(c.lastWrite))
	}
}

func describeAccess(r history.Record) string {
	if r.Kind == history.Write {
		return fmt.Sprintf("a write of %d by %s (which had read %d)", r.Value, who(r), r.Saw)
	}
	return fmt.Sprintf("a read of %d by %s", r.Value, who(r))
}
