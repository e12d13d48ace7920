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
		s.Recovery[k] = cmp.Or(s.Recovery[k], &Spread{})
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
		s.Recovery[f.Kind] = cmp.Or(s.Recovery[f.Kind], &Spread{})
		s.Recovery[f.Kind].Take(next - rec.Call)
	}
	return s
}

func (r run) slots() (s Slots) {
	for _, calls := range byName(r.of(history.Hold, history.Try)) {
		var wanted, held []stretch
		for _, c := range calls {
			wanted = append(wanted, stretch{c.Call, max(c.Return, history.End(c))})
			if c.Return < history.End(c) {
				held = append(held, stretch{c.Return, history.End(c)})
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

// Tally counts what a run tried. As a floor it says how much of it a run must
// have tried at least to be worth anything.
type Tally struct {
	Holds      int // locks acquired
	Contended  int // calls that met another holder: refused, or granted after waiting for him
	Refused    int // calls that got a plain refusal
	Unanswered int // calls that got neither
	Renewed    int // holds that were believed in for longer than a TTL
	Shared     int // holds that were shared, and permits of semaphores
	Permits    int
	Together   int // of both, those that began while another client had the same
	InSets     int // holds of names that were taken together with others
	MinHolds   int // holds that were released with a MinHold
	Lost       int // holds whose holder was told, or noticed, that they were over
	Crashed    int // holds whose client was killed
	Reads      int // that the store accepted
	Writes     int
	Stale      int // accesses that the store refused
	Points     int // faults at a point of the protocol
	Injected   int // faults of all kinds
	Faults     map[fault.Kind]int

	Outlasted int // long locks that were held, and promised to be safe, while a majority of the nodes lost data

	Terms      int // holds that were terms of a leader
	Reelected  int // plans in which a term began after the last fault
	Reconnects int // tries of a free name on healthy nodes that had closed the idle connections
}

// Floor is one number of a Tally that had to be reached.
type Floor struct {
	Name string `json:"name"`
	Got  int    `json:"got"`
	Want int    `json:"want"`
}

type number struct {
	name string
	n    *int
}

// numbers are all of a tally, but the faults.
func (t *Tally) numbers() []number {
	return []number{
		{"acquisitions", &t.Holds}, {"contended acquisitions", &t.Contended}, {"refusals", &t.Refused},
		{"calls without an answer", &t.Unanswered}, {"renewed holds", &t.Renewed}, {"shared holds", &t.Shared},
		{"permits", &t.Permits}, {"shared holds and permits that were held together", &t.Together},
		{"holds in sets", &t.InSets}, {"lost holds", &t.Lost}, {"holds of killed clients", &t.Crashed}, {"reads", &t.Reads},
		{"writes", &t.Writes}, {"stale accesses refused", &t.Stale}, {"failpoints hit", &t.Points}, {"faults", &t.Injected},
		{"holds with a MinHold", &t.MinHolds}, {"terms of leaders", &t.Terms},
		{"plans with an election after the last fault", &t.Reelected}, {"tries after idle connections were closed", &t.Reconnects},
		{"long locks that outlasted the data of a majority", &t.Outlasted},
	}
}

// Add is the tally of two runs together.
func (t *Tally) Add(u Tally) {
	mine, other := t.numbers(), u.numbers()
	for i := range mine {
		*mine[i].n += *other[i].n
	}
	if t.Faults == nil {
		t.Faults = make(map[fault.Kind]int, len(u.Faults))
	}
	for k, n := range u.Faults {
		t.Faults[k] += n
	}
}

// None says whether nothing was counted, or is asked for.
func (t Tally) None() bool { return len(t.Against(t)) == 0 }

// Against compares the tally with its floors: one entry for each that was set.
func (t Tally) Against(floors Tally) (list []Floor) {
	got := t.numbers()
	for i, want := range floors.numbers() {
		if *want.n > 0 {
			list = append(list, Floor{want.name, *got[i].n, *want.n})
		}
	}
	for _, k := range fault.Kinds() {
		if want := floors.Faults[k]; want > 0 {
			list = append(list, Floor{"faults: " + string(k), t.Faults[k], want})
		}
	}
	return list
}

// coverage is the floor under a run: what tried too little proves nothing.
func coverage(t, floors Tally) Result {
	var found findings
	list := t.Against(floors)
	for _, f := range list {
		if f.Got < f.Want {
			found.add(TooLittle, nil, "%s: %d, and at least %d are wanted", f.Name, f.Got, f.Want)
		}
	}
	return found.into(Result{Name: "coverage", Checked: len(list)})
}

// count adds one if something is so.
func count(n *int, so bool) {
	if so {
		*n++
	}
}

func (r run) tally() Tally {
	t := Tally{Faults: make(map[fault.Kind]int), Terms: len(r.terms()), Reconnects: len(r.triesAfterClose())}
	t.Outlasted = r.outlasted()
	count(&t.Reelected, r.electedAfterFaults())
	latest := map[string]history.Record{} // by name, the hold that was believed in until last
	for _, rec := range r.records {
		switch rec.Kind {
		case history.Hold:
			t.Holds++
			count(&t.Renewed, history.End(rec)-rec.Return > r.plan.TTL && r.plan.TTL > 0)
			count(&t.MinHolds, confirmedMinHold(rec))
			count(&t.InSets, rec.Set > 0)
			count(&t.Shared, rec.Mode == history.Shared)
			count(&t.Permits, rec.Mode == history.Permit)
			count(&t.Lost, rec.How == history.Lost)
			count(&t.Crashed, rec.How == history.Crashed)
			// The holder before is known by now, if he was quick to record it; if not,
			// this counts too few.
			last := latest[rec.Name]
			together := rec.Mode == last.Mode && rec.Mode != history.Exclusive
			count(&t.Together, together && rec.Client != last.Client && rec.Return < history.End(last) && last.Return < history.End(rec))
			count(&t.Contended, !together && rec.Call < history.End(last) && last.Return < rec.Return)
			if history.End(rec) > history.End(last) {
				latest[rec.Name] = rec
			}
		case history.Try:
			count(&t.Refused, rec.Outcome == history.Fail)
			count(&t.Contended, rec.Outcome == history.Fail)
			count(&t.Unanswered, rec.Outcome != history.Fail)
		case history.Read, history.Write:
			count(&t.Stale, rec.Outcome == history.Fail)
			count(&t.Reads, rec.Outcome == history.OK && rec.Kind == history.Read)
			count(&t.Writes, rec.Outcome == history.OK && rec.Kind == history.Write)
		}
	}
	for _, f := range r.faults {
		t.Faults[f.Kind]++
		t.Injected++
		count(&t.Points, f.On != nil)
	}
	return t
}
