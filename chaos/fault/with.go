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

// MaintenanceWork is the Work of clients that hold locks through all faults of a plan, while rivals ask for the same
// names. Such a plan claims that its faults are routine: no held lock is lost, and new locks pause for at most
// MaxPause.
const MaintenanceWork = "maintenance"

// These are the Works of plans about waiting, in which a name that is held or wanted must not delay other calls.
const (
	// BankWork has transfers between accounts, while one account is held for long.
	BankWork = "bank"
	// NestedWork has a client that holds one name while it waits for another. Other clients lock both names as a set.
	NestedWork = "nested"
	// DeadlinesWork has calls that all want the same names, and give up when the Patience is over.
	DeadlinesWork = "deadlines"
	// LoopsWork locks all names as a set, while other clients lock single names again and again.
	LoopsWork = "loops"
	// CronWork has clients that all try the same names at the same time, like hosts with the same cron schedule.
	CronWork = "cron"
)

// leastNames has the minimum number of names for each workload that needs more than one.
var leastNames = map[string]int{"sets": 3, "any": 2, BankWork: 4, NestedWork: 2, LoopsWork: 2}

// drawnWorks lists the workloads from which DrawWork chooses. Adding one would change the plans of existing seeds.
var drawnWorks = []string{"", "shared", "permits", "sets", "once", "any"}

// leaseWorks lists the workloads that a plan with Leases may have.
var leaseWorks = []string{"", "shared", "permits", "sets"}

// Works are all values of Work.
func Works() []string {
	return append(slices.Clone(drawnWorks), MinHoldWork, LeaderWork, MaintenanceWork, BankWork, NestedWork, DeadlinesWork, LoopsWork, CronWork)
}

// DrawWork returns the workload of a seed for the tiers that run in real time. A third of the seeds get only exclusive
// locks, a third get the mixed workload "any", and the rest get a random basic workload.
func DrawWork(seed uint64) string {
	d := NewDice(seed, 6)
	if third := d.IntN(3); third < 2 {
		return []string{"", "any"}[third]
	}
	return Pick(d, drawnWorks...)
}

// With returns a copy of the plan with additional faults. All faults are sorted by At.
func With(p Plan, more ...Fault) Plan {
	p.Faults = slices.Concat(p.Faults, more)
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return p
}

// WithWork returns the plan with another workload and without Features. It raises Names to the number that the workload
// needs. If the workload does not support Leases, the plan gets ordinary locks instead.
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

// WithRates gives the clock of each node a random speed within the drift of the plan.
func (p Plan) WithRates() Plan {
	d := NewDice(p.Seed, 1)
	p.Rates = make([]float64, p.Nodes)
	for i := range p.Rates {
		p.Rates[i] = 1 + (2*d.Float64()-1)*p.Drift*0.9
	}
	return p
}

// WithParts adds partitions between clients and nodes to the plans of half of the seeds. Either single clients are cut
// off from some nodes for a while, or all clients are at once. In the second case the unreachable nodes shift by one
// from each client to the next, so that neighbouring clients see different majorities.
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
			// The offset keeps two faults from beginning at the same moment.
			f.At += 1 + d.Upto(time.Microsecond)
			p = With(p, f)
		}
	case 1, 2:
		for range 1 + d.IntN(3) {
			p = With(p, Fault{At: d.Between(p.Duration/10, p.Duration*9/10), For: d.Between(p.TTL/10, 2*p.TTL),
				Kind: Pick(d, Part, PartIn, PartOut), Client: 1 + d.IntN(p.Clients), Nodes: d.someNodes(p.Nodes)})
		}
	}
	return p
}

// WithTTLs gives the clients different TTLs in the plans of some seeds. In such a plan an operator switches the MaxTTL
// between those TTLs, and nodes restart from a backup or without data. Only a minority of the nodes loses data, because
// otherwise locks with a TTL above the minimum quarantine are not safe. A TTL above the MaxTTL gives long locks.
func (p Plan) WithTTLs() Plan {
	d := NewDice(p.Seed, 17)
	if d.IntN(6) > 0 || p.Rest > 0 {
		// A plan with a Rest stays unchanged. Its faults are timed for the Rest, which a longer Duration would move.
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
	minority := d.Order(p.Nodes)[:(p.Nodes-1)/2]
	p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f Fault) bool {
		loses := f.Kind.Forgets() && (f.Kind != KillKeep || p.Persist == "none")
		meets := f.On != nil || slices.ContainsFunc(f.Nodes, func(n int) bool { return slices.Contains(minority, n) })
		return loses || meets && !f.Kind.OfClient() && !f.Kind.OfNetwork()
	})
	for _, n := range minority {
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

// Slower returns the plan with all its durations multiplied by times, for use on a slow machine.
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
