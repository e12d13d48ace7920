package check

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Stats are figures for the report, which judge nothing. Those of several runs
// can be added.
type Stats struct {
	Tally
	Waits Spread // of calls that got the lock
	Slots Slots
	// Recovery is, by kind of fault, from its beginning to the next acquisition
	// of any name that was called after it, and Never how often there was none.
	Recovery map[fault.Kind]*Spread
	Never    map[fault.Kind]int
}

// Slots tell how available locks were: of the slots of time in which a client
// wanted or held a name, those in which somebody held it. Names count apart. A
// slot is a tenth of a TTL long.
type Slots struct{ Wanted, Held int }

// Part of the slots in which the lock was available; 1 without any.
func (s Slots) Part() float64 {
	if s.Wanted == 0 {
		return 1
	}
	return float64(s.Held) / float64(s.Wanted)
}

// Add is the figures of two runs together.
func (s *Stats) Add(o Stats) {
	s.Tally.Add(o.Tally)
	s.Waits.Add(&o.Waits)
	s.Slots.Wanted += o.Slots.Wanted
	s.Slots.Held += o.Slots.Held
	if s.Recovery == nil {
		s.Recovery, s.Never = make(map[fault.Kind]*Spread), make(map[fault.Kind]int)
	}
	for k, spread := range o.Recovery {
		if s.Recovery[k] == nil {
			s.Recovery[k] = &Spread{}
		}
		s.Recovery[k].Add(spread)
	}
	for k, n := range o.Never {
		s.Never[k] += n
	}
}

func (r run) stats() Stats {
	s := Stats{Tally: r.tally(), Slots: r.slots(), Recovery: make(map[fault.Kind]*Spread), Never: make(map[fault.Kind]int)}
	holds := r.of(history.Hold)
	slices.SortFunc(holds, func(a, b history.Record) int { return cmp.Compare(a.Call, b.Call) })
	got := make([]time.Duration, len(holds)+1) // when the first returned of those from this one on
	got[len(holds)] = never
	for i, h := range slices.Backward(holds) {
		s.Waits.Take(h.Return - h.Call)
		got[i] = min(h.Return, got[i+1])
	}
	for rec, f := range r.faults {
		next := got[sort.Search(len(holds), func(i int) bool { return holds[i].Call >= rec.Call })]
		if next == never {
			s.Never[f.Kind]++
			continue
		}
		if s.Recovery[f.Kind] == nil {
			s.Recovery[f.Kind] = &Spread{}
		}
		s.Recovery[f.Kind].Take(next - rec.Call)
	}
	return s
}

func (r run) slots() (s Slots) {
	for _, calls := range byName(r.of(history.Hold, history.Try)) {
		var wanted, held []stretch
		for _, c := range calls {
			wanted = append(wanted, stretch{c.Call, max(c.Return, end(c))})
			if c.Return < end(c) {
				held = append(held, stretch{c.Return, end(c)})
			}
		}
		s.Wanted += r.touched(wanted)
		s.Held += r.touched(held)
	}
	return s
}

// touched counts the slots that the stretches touch, with their ends too. The last phase
// has none.
func (r run) touched(list []stretch) (n int) {
	slot := r.plan.TTL / 10
	var slots []stretch // by their numbers
	for _, s := range list {
		if to := min(s.to, r.plan.Duration-1); slot > 0 && s.from <= to {
			slots = append(slots, stretch{s.from / slot, to/slot + 1})
		}
	}
	for _, s := range covered(slots, 1) {
		n += int(s.to - s.from)
	}
	return n
}
