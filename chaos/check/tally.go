package check

import (
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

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
	Lost       int // holds whose holder was told, or noticed, that they were over
	Crashed    int // holds whose client was killed
	Reads      int // that the store accepted
	Writes     int
	Stale      int // accesses that the store refused
	Points     int // faults at a point of the protocol
	Injected   int // faults of all kinds
	Faults     map[fault.Kind]int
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
	t := Tally{Faults: make(map[fault.Kind]int)}
	latest := map[string]history.Record{} // by name, the hold that was believed in until last
	for _, rec := range r.records {
		switch rec.Kind {
		case history.Hold:
			t.Holds++
			count(&t.Renewed, end(rec)-rec.Return > r.plan.TTL && r.plan.TTL > 0)
			count(&t.InSets, rec.Set > 0)
			count(&t.Shared, rec.Mode == history.Shared)
			count(&t.Permits, rec.Mode == history.Permit)
			count(&t.Lost, rec.How == history.Lost)
			count(&t.Crashed, rec.How == history.Crashed)
			// The holder before is known by now, if he was quick to record it; if not,
			// this counts too few.
			last := latest[rec.Name]
			together := rec.Mode == last.Mode && rec.Mode != history.Exclusive
			count(&t.Together, together && rec.Client != last.Client && rec.Return < end(last) && last.Return < end(rec))
			count(&t.Contended, !together && rec.Call < end(last) && last.Return < rec.Return)
			if end(rec) > end(last) {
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
