package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// store is C2 as the store saw it. In the order in which it accepted accesses
// to a name,
//   - no token is below one before it;
//   - each read gives the value of the last write, and each write adds one to
//     the value of the last write, which its client had read: no lost update;
//   - the value in the end is that of the last write.
//
// An access without an answer may or may not have happened, and so may one
// whose client was killed before it could record it: they fill the gaps in the
// store's count. A gap that they cannot fill leaves the rule open.
func (r run) store() Result {
	var found findings
	kills := 0 // clients that may have made accesses that nobody recorded
	for _, rec := range r.records {
		killed := rec.Kind == history.Fault && strings.HasSuffix(rec.Text, string(fault.KillClient))
		if killed || rec.Kind == history.Hold && rec.How == history.Crashed {
			kills++
		}
	}
	accesses := r.of(history.Read, history.Write, history.Final)
	missing, written := 0, 0
	for _, ofName := range byName(accesses) {
		c := cell{found: &found}
		c.play(ofName, kills)
		missing += max(0, c.missing)
		written += c.written
	}
	// A client that is killed takes two records with it at most: that of its
	// read and that of its write.
	if missing > 2*kills || written > kills {
		found.add(Missing, nil,
			"the store accepted %d accesses, %d of them writes for sure, that are in no record, and %d killed clients do not explain them",
			missing, written, kills)
	}
	return found.into(Result{Name: "store", Claim: C2, Waived: !r.Tokens, Checked: len(accesses)})
}

// hugeGap is more accesses than all records of a history can explain. A larger gap is counted
// as this, so that sums do not overflow.
const hugeGap = 4 * history.MaxRecords

// cell is one name in the store, after the last access that was played.
type cell struct {
	found        *findings
	token        uint64         // the largest
	last, writer history.Record // the last access, and the last write

	spare   []int64 // the values that writes without an answer had read, in order and each once, until they are used
	missing int     // accesses in gaps, less those without an answer
	written int     // writes in gaps that no record explains
}

// play plays the accesses to a name in the order of the store.
func (c *cell) play(accesses []history.Record, kills int) {
	var accepted []history.Record
	var final *history.Record
	for _, r := range accesses {
		switch {
		case r.Kind == history.Final:
			final = &r
		case r.Outcome == history.Unknown:
			c.missing--
			if r.Kind == history.Write {
				c.spare = append(c.spare, r.Saw)
			}
		case r.Outcome == history.OK && r.Order < 1:
			c.found.add(Undecided, about(r), "%s: %s was accepted, but it has no place in the store's count", r.Name, does(r))
		case r.Outcome == history.OK:
			accepted = append(accepted, r)
		}
	}
	slices.Sort(c.spare)
	c.spare = slices.Compact(c.spare)
	slices.SortStableFunc(accepted, func(a, b history.Record) int { return cmp.Compare(a.Order, b.Order) })
	for _, r := range accepted {
		c.accept(r)
	}
	if final != nil {
		c.end(*final, kills-c.written)
	}
}

// accept takes the next access.
func (c *cell) accept(r history.Record) {
	gap, value, pair := r.Order-c.last.Order-1, c.last.Value, about(c.last, r)
	if gap < 0 {
		c.found.add(WrongValue, pair, "%s: the store accepted two accesses as its %d. (of %s at %v, and of %s at %v)",
			r.Name, r.Order, who(c.last), c.last.Call, who(r), r.Call)
		return
	}
	if r.Token < c.token {
		c.found.add(StaleAccess, pair, "%s: the store accepted %s with token %d, after it had seen token %d (access %d)",
			r.Name, does(r), r.Token, c.token, r.Order)
	}
	was := r.Value
	if r.Kind == history.Write {
		was = r.Saw
	}
	switch {
	case r.Kind == history.Write && r.Value != r.Saw+1:
		c.found.add(WrongValue, pair, "%s: %s, which is not one more", r.Name, does(r))
	case was < value:
		c.found.add(LostUpdate, about(c.writer, r), "%s: %s, after %d had been written by %s: an update is lost",
			r.Name, does(r), value, who(c.writer))
	case was > value+gap:
		c.found.add(WrongValue, pair, "%s: %s, but %d was the last value, and %d accesses in between are not recorded",
			r.Name, does(r), value, gap)
	default:
		c.missing += int(min(gap, hugeGap))
		c.written += int(min(c.unexplained(value, was), hugeGap))
	}
	c.token, c.last = max(c.token, r.Token), r
	if r.Kind == history.Write {
		c.writer = r
	}
}

// unexplained counts the writes that took the value from one number up to another, and that no
// write without an answer explains. It uses up those of the latter that had read less than the
// new value. It does not step through the values: a damaged history may have a gap of any size.
func (c *cell) unexplained(from, to int64) int64 {
	writes := to - from
	for len(c.spare) > 0 && c.spare[0] < to {
		if c.spare[0] >= from {
			writes--
		}
		c.spare = c.spare[1:]
	}
	return writes
}

// end compares the final value with the last one. Writes without an answer, and
// those of killed clients, may have come after it.
func (c *cell) end(final history.Record, kills int) {
	unexplained := c.unexplained(c.last.Value, final.Value)
	if unexplained < 0 || unexplained > int64(max(kills, 0)) {
		c.found.add(LostUpdate, about(c.writer, final), "%s: %d is in the store in the end, but the last write that it accepted was of %d, by %s",
			final.Name, final.Value, c.last.Value, who(c.writer))
	}
}

func does(r history.Record) string {
	if r.Kind == history.Write {
		return fmt.Sprintf("a write of %d by %s, which had read %d", r.Value, who(r), r.Saw)
	}
	return fmt.Sprintf("a read of %d by %s", r.Value, who(r))
}
