package fault

import (
	"cmp"
	"slices"
	"time"
)

// MinHoldWork is the Work of clients whose locks have a MinHold.
const MinHoldWork = "minhold"

// LeaderWork is the Work of clients that stand for election with leader.Run.
const LeaderWork = "leader"

// MaintenanceWork is the Work of clients that hold locks through all faults of a plan, beside rivals. Such a plan
// claims that its faults are routine: no held lock is lost, and new locks pause for at most its MaxPause.
const MaintenanceWork = "maintenance"

// These are the Works of plans about waiting, in which a name that is held or wanted must not delay other calls.
const (
	// BankWork has transfers between accounts, while one account is held for long.
	BankWork = "bank"
	// NestedWork has a client that holds one name while it waits for another, beside sets of both.
	NestedWork = "nested"
	// DeadlinesWork has calls that all want the same names, and give up when the Patience is over.
	DeadlinesWork = "deadlines"
	// LoopsWork has a set of all names, beside clients that lock single ones again and again.
	LoopsWork = "loops"
	// CronWork has clients that all try the same names at the same time, as hosts do that have one schedule.
	CronWork = "cron"
)

// leastNames is how many names a work needs, if that is more than one.
var leastNames = map[string]int{"sets": 3, "any": 2, BankWork: 4, NestedWork: 2, LoopsWork: 2}

// drawnWorks are those from which a seed draws in real time. One more would change the plans of all seeds.
var drawnWorks = []string{"", "shared", "permits", "sets", "once", "any"}

// leaseWorks are those that a plan with Leases may have.
var leaseWorks = []string{"", "shared", "permits", "sets"}

// Works are all values of Work.
func Works() []string {
	return append(slices.Clone(drawnWorks), MinHoldWork, LeaderWork, MaintenanceWork, BankWork, NestedWork, DeadlinesWork, LoopsWork, CronWork)
}

// DrawWork is the work of a seed in real time: in a third of the plans exclusive locks alone, in another all there is.
func DrawWork(seed uint64) string {
	d := NewDice(seed, 6)
	if third := d.IntN(3); third < 2 {
		return []string{"", "any"}[third]
	}
	return Pick(d, drawnWorks...)
}

// Whole are all kinds, but for these, for HostedKinds, for those of a cluster, for CloseClient and Evict, and for those
// that WithParts and WithTTLs add.
func Whole(but ...Kind) []Kind {
	return slices.DeleteFunc(Kinds(), func(k Kind) bool {
		return traits[k].from || traits[k].mixed || k.Hosted() || k.OfCluster() || slices.Contains(but, k)
	})
}

// With is a plan with more faults.
func With(p Plan, more ...Fault) Plan {
	p.Faults = slices.Concat(p.Faults, more)
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return p
}

// WithWork is the plan with another work, and without Features. Sets need names to choose from. A work that cannot be
// played with Leases gets locks of the TTL instead.
func (p Plan) WithWork(work string) Plan {
	if p.Leases && !slices.Contains(leaseWorks, work) {
		p.Leases = false
		p.LongTTL = 0
	}
	p.Work = work
	p.Features = nil
	p.Names = max(p.Names, leastNames[work])
	return p
}

// WithRates gives each node a clock of its own speed, inside the drift of the plan.
func (p Plan) WithRates() Plan {
	d := NewDice(p.Seed, 1)
	p.Rates = make([]float64, p.Nodes)
	for i := range p.Rates {
		p.Rates[i] = 1 + (2*d.Float64()-1)*p.Drift*0.9
	}
	return p
}

// WithParts parts clients from nodes that others reach, in some plans: one of them
// for a while, or all of them at the same time, each from other nodes than the one
// before (a ring, in which no two see the same majority).
func (p Plan) WithParts() Plan {
	d := NewDice(p.Seed, 7)
	switch d.IntN(6) {
	case 0:
		f := Fault{At: d.Between(p.Duration/10, p.Duration/2), For: d.Between(p.TTL/4, 2*p.TTL), Kind: Part}
		for client := range p.Clients {
			f.Client, f.Nodes = client+1, nil
			for i := range max(1, (p.Nodes-1)/2) {
				f.Nodes = Sorted(append(f.Nodes, 1+(client+i)%p.Nodes))
			}
			f.At += 1 + d.Upto(time.Microsecond) // no two at the same moment
			p = With(p, f)
		}
	case 1, 2:
		for range 1 + d.IntN(3) {
			p = With(p, Fault{At: d.Between(p.Duration/10, p.Duration*9/10), For: d.Between(p.TTL/10, 2*p.TTL),
				Kind: Pick(d, Part, PartIn, PartOut), Client: 1 + d.IntN(p.Clients), Nodes: d.some(p.Nodes)})
		}
	}
	return p
}

// WithTTLs makes of some plans one whose clients have different TTLs, while an operator
// moves the MaxTTL among them and nodes come back from a backup, or empty. Only a minority
// loses data: beyond that, locks above the least quarantine are not safe. A TTL above the MaxTTL gives long locks.
func (p Plan) WithTTLs() Plan {
	d := NewDice(p.Seed, 17)
	if d.IntN(6) > 0 || p.Rest > 0 { // faults are timed for the rest, which would move
		return p
	}
	long := time.Duration(3+d.IntN(4)) * p.TTL
	ttls := []time.Duration{p.TTL, 2 * p.TTL, long}
	for _, i := range d.Perm(len(ttls)) {
		p.TTLs = append(p.TTLs, ttls[i])
	}
	p.MaxTTL = Pick(d, ttls...)
	p.MinQuarantine = p.TTL
	p.Share = 1
	p.Duration += long
	few := d.Order(p.Nodes)[:(p.Nodes-1)/2]
	p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f Fault) bool {
		loses := f.Kind.Forgets() && (f.Kind != KillKeep || p.Persist == "none")
		meets := f.On != nil || slices.ContainsFunc(f.Nodes, func(n int) bool { return slices.Contains(few, n) })
		return loses || meets && !f.Kind.OfClient() && !f.Kind.OfNetwork()
	})
	for _, n := range few {
		at := d.Between(p.Duration/5, p.Duration*2/3)
		p = With(p, Fault{At: d.Between(at/10, at*9/10), Kind: Backup, Nodes: []int{n}},
			Fault{At: at, For: d.Between(p.TTL/20, p.TTL/2), Kind: Pick(d, Restore, Restore, KillEmpty), Nodes: []int{n}})
	}
	to := []time.Duration{long, Pick(d, ttls[:2]...)}
	if p.MaxTTL == long {
		slices.Reverse(to)
	}
	return With(p, Fault{At: d.Between(p.Duration/20, p.Duration/3), Kind: SetMaxTTL, By: to[0]},
		Fault{At: d.Between(p.Duration/3, p.Duration*2/3), Kind: SetMaxTTL, By: to[1]})
}

// Slower is the plan for a machine that is slow: all takes so many times as long.
func (p Plan) Slower(times int) Plan {
	by := time.Duration(times)
	p.TTL *= by
	p.MaxTTL *= by
	p.Duration *= by
	p.Rest *= by
	p.MinQuarantine *= by
	p.LongTTL *= by
	p.Patience *= by
	p.ClusterTimeout *= by
	p.MaxPause *= by
	p.TTLs = slices.Clone(p.TTLs)
	p.Faults = slices.Clone(p.Faults)
	for i := range p.TTLs {
		p.TTLs[i] *= by
	}
	for i := range p.Faults {
		f := &p.Faults[i]
		f.At *= by
		f.For *= by
		f.By *= by
	}
	return p
}
