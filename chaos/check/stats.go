package check

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Stats contains the statistics reported for a run. Use [Stats.Add] to combine several runs.
type Stats struct {
	Tally
	// Waits is the latency distribution of successful acquisitions.
	Waits Spread
	Slots Slots
	// Recovery is the distribution of recovery times for each kind of fault, measured from the start of the fault until
	// a lock requested after that point is first acquired. Never counts the faults that were not followed by any
	// acquisition.
	Recovery map[fault.Kind]*Spread
	Never    map[fault.Kind]int
}

// Slots measures lock availability in intervals of a tenth of the TTL. Wanted is the number of intervals in which a
// lock was requested or held, and Held is the number in which it was held. Each lock name is counted separately.
type Slots struct{ Wanted, Held int }

// Part returns Held as a fraction of Wanted, or 1 if Wanted is 0.
func (s Slots) Part() float64 {
	if s.Wanted == 0 {
		return 1
	}
	return float64(s.Held) / float64(s.Wanted)
}

// Add adds the statistics of another run to s.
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
	s := Stats{Tally: r.tally(), Slots: r.availability(), Recovery: make(map[fault.Kind]*Spread), Never: make(map[fault.Kind]int)}
	// A downgrade is not an acquisition, so it neither waits nor shows that the nodes grant locks again.
	holds := slices.DeleteFunc(r.recordsOf(history.Hold), isDowngraded)
	slices.SortFunc(holds, func(a, b history.Record) int { return cmp.Compare(a.Call, b.Call) })
	// firstGrant[i] is the earliest grant in holds[i:].
	firstGrant := make([]time.Duration, len(holds)+1)
	firstGrant[len(holds)] = never
	for i, h := range slices.Backward(holds) {
		s.Waits.Take(grantTime(h) - h.Call)
		firstGrant[i] = min(grantTime(h), firstGrant[i+1])
	}
	for rec, f := range r.faults {
		next := firstGrant[sort.Search(len(holds), func(i int) bool { return holds[i].Call >= rec.Call })]
		if next == never {
			s.Never[f.Kind]++
			continue
		}
		s.Recovery[f.Kind] = cmp.Or(s.Recovery[f.Kind], &Spread{})
		s.Recovery[f.Kind].Take(next - rec.Call)
	}
	return s
}

func (r run) availability() (s Slots) {
	for _, calls := range byName(r.recordsOf(history.Hold, history.Try)) {
		var wanted, held []interval
		for _, c := range calls {
			wanted = append(wanted, interval{c.Call, max(c.Return, history.End(c))})
			if c.Return < history.End(c) {
				held = append(held, interval{c.Return, history.End(c)})
			}
		}
		s.Wanted += r.countPeriods(wanted)
		s.Held += r.countPeriods(held)
	}
	return s
}

// countPeriods counts the periods of a tenth of a TTL that the intervals touch, even if only with their end points. It
// excludes the recovery phase.
func (r run) countPeriods(list []interval) (n int) {
	period := r.plan.TTL / 10
	// These intervals are ranges of period numbers, not of times.
	var periods []interval
	for _, s := range list {
		if to := min(s.to, r.plan.Duration-1); period > 0 && s.from <= to {
			periods = append(periods, interval{s.from / period, to/period + 1})
		}
	}
	for _, s := range covered(periods, 1) {
		n += int(s.to - s.from)
	}
	return n
}

// Tally counts the events in a run. It is also used to specify floors, the coverage minimums that a run must meet to
// pass.
type Tally struct {
	// Holds counts the locks that were acquired.
	Holds int
	// Contended counts the calls that were rejected, or that succeeded after waiting for another holder.
	Contended int
	// Refused counts the calls that were definitively rejected.
	Refused int
	// Unanswered counts the calls that failed without a definitive rejection.
	Unanswered int
	// Renewed counts the holds that lasted longer than a TTL.
	Renewed int
	// Shared counts the shared locks that were acquired.
	Shared int
	// Permits counts the semaphore permits that were acquired.
	Permits int
	// Together counts the shared locks and permits that were held while another client also held the same lock or
	// semaphore.
	Together int
	// InSets counts the locks that were acquired as part of a multi-lock.
	InSets int
	// MinHolds counts the locks that were released or abandoned with a MinHold that must be respected.
	MinHolds int
	// Lost counts the locks whose loss was detected by or reported to the holder.
	Lost int
	// Crashed counts the locks whose holder was killed.
	Crashed int
	// Reads and Writes count the accesses that the store accepted.
	Reads  int
	Writes int
	// Stale counts the accesses that the store rejected.
	Stale int
	// Points counts the faults that were injected at a failpoint.
	Points int
	// Injected counts all faults, and Faults counts them by kind.
	Injected int
	Faults   map[fault.Kind]int

	// Outlasted counts the long locks (TTL above the MaxTTL) that remained held, with mutual exclusion guaranteed,
	// while a majority of the nodes lost data.
	Outlasted int

	// Terms counts leadership terms.
	Terms int
	// Reelected counts the plans in which a leader was elected after the last fault.
	Reelected int
	// Reconnects counts the non-blocking attempts to acquire a free lock after healthy nodes had closed their idle
	// connections.
	Reconnects int
}

// Floor is a coverage requirement: Got is the observed number of events, and Want is the minimum required to pass.
type Floor struct {
	Name string `json:"name"`
	Got  int    `json:"got"`
	Want int    `json:"want"`
}

type counter struct {
	name  string
	value *int
}

// counters returns all counts of the tally with their labels, except for the map Faults.
func (t *Tally) counters() []counter {
	return []counter{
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

// Add adds the counts of u to t.
func (t *Tally) Add(u Tally) {
	mine, other := t.counters(), u.counters()
	for i := range mine {
		*mine[i].value += *other[i].value
	}
	if t.Faults == nil {
		t.Faults = make(map[fault.Kind]int, len(u.Faults))
	}
	for k, n := range u.Faults {
		t.Faults[k] += n
	}
}

// None reports whether all counts are zero.
func (t Tally) None() bool { return len(t.Against(t)) == 0 }

// Against compares t with the coverage minimums in floors, and returns an entry for each positive minimum.
func (t Tally) Against(floors Tally) (list []Floor) {
	got := t.counters()
	for i, want := range floors.counters() {
		if *want.value > 0 {
			list = append(list, Floor{want.name, *got[i].value, *want.value})
		}
	}
	for _, k := range fault.Kinds() {
		if want := floors.Faults[k]; want > 0 {
			list = append(list, Floor{"faults: " + string(k), t.Faults[k], want})
		}
	}
	return list
}

// checkCoverage checks that a run meets its coverage minimums, because a run that tested too little proves nothing.
func checkCoverage(t, floors Tally) Result {
	var found findings
	list := t.Against(floors)
	for _, f := range list {
		if f.Got < f.Want {
			found.add(TooLittle, nil, "%s: %d, at least %d required", f.Name, f.Got, f.Want)
		}
	}
	return found.toResult(Result{Name: "coverage", Checked: len(list)})
}

// countIf increments *n if the condition is true.
func countIf(n *int, condition bool) {
	if condition {
		*n++
	}
}

func (r run) tally() Tally {
	t := Tally{Faults: make(map[fault.Kind]int), Terms: len(r.terms()), Reconnects: len(r.triesAfterClose())}
	t.Outlasted = r.outlasted()
	countIf(&t.Reelected, r.electedAfterFaults())
	// latest has, for each name, the hold that ends last among those seen so far.
	latest := map[string]history.Record{}
	for _, rec := range r.records {
		switch rec.Kind {
		case history.Hold:
			t.Holds++
			countIf(&t.Renewed, history.End(rec)-rec.Return > r.plan.TTL && r.plan.TTL > 0)
			countIf(&t.MinHolds, r.hasGuaranteedMinHold(rec))
			countIf(&t.InSets, rec.Set > 0)
			countIf(&t.Shared, rec.Mode == history.Shared)
			countIf(&t.Permits, rec.Mode == history.Permit)
			countIf(&t.Lost, rec.How == history.Lost)
			countIf(&t.Crashed, rec.How == history.Crashed)
			// The previous hold is known here only if its client recorded it before this hold. Otherwise the counts are
			// too low.
			last := latest[rec.Name]
			together := rec.Mode == last.Mode && rec.Mode != history.Exclusive
			countIf(&t.Together, together && rec.Client != last.Client && rec.Return < history.End(last) && last.Return < history.End(rec))
			countIf(&t.Contended, !together && rec.Call < history.End(last) && last.Return < rec.Return)
			if history.End(rec) > history.End(last) {
				latest[rec.Name] = rec
			}
		case history.Try:
			countIf(&t.Refused, rec.Outcome == history.Fail)
			countIf(&t.Contended, rec.Outcome == history.Fail)
			countIf(&t.Unanswered, rec.Outcome != history.Fail)
		case history.Read, history.Write:
			countIf(&t.Stale, rec.Outcome == history.Fail)
			countIf(&t.Reads, rec.Outcome == history.OK && rec.Kind == history.Read)
			countIf(&t.Writes, rec.Outcome == history.OK && rec.Kind == history.Write)
		}
	}
	for _, f := range r.faults {
		t.Faults[f.Kind]++
		t.Injected++
		countIf(&t.Points, f.On != nil)
	}
	return t
}
