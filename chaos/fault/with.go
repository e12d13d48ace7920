package fault

import (
	"cmp"
	"slices"
	"time"
)

// MinHoldWork is a workload in which clients acquire locks with the MinHold option.
const MinHoldWork = "minhold"

// LeaderWork is a workload in which clients campaign for leadership with Election.RunGracefully.
const LeaderWork = "leader"

// MaintenanceWork is a workload in which some clients hold locks throughout the plan's faults while others contend for
// the same locks. The faults are treated as routine maintenance: held locks must not be lost, and acquisitions must not
// pause for longer than MaxPause.
const MaintenanceWork = "maintenance"

// Workloads that test waiting behaviour. They verify that holders and waiters do not delay other calls unnecessarily.
const (
	// BankWork simulates transfers between accounts while one account is locked for a long time.
	BankWork = "bank"
	// NestedWork makes one client hold a lock while it waits for a second lock. Other clients acquire both as a
	// multi-lock.
	NestedWork = "nested"
	// DeadlinesWork makes all calls contend for the same locks and time out after Plan.Patience.
	DeadlinesWork = "deadlines"
	// LoopsWork acquires all locks as one multi-lock while other clients repeatedly acquire them individually.
	LoopsWork = "loops"
	// CronWork makes all clients attempt the same locks simultaneously without waiting, like hosts that share a cron
	// schedule.
	CronWork = "cron"
)

// minNames holds the minimum number of lock names for each workload that needs more than one.
var minNames = map[string]int{"sets": 3, "any": 2, BankWork: 4, NestedWork: 2, LoopsWork: 2}

// basicWorkloads lists the workloads from which DrawWork chooses. Adding one would change the plans of existing seeds.
var basicWorkloads = []string{"", "shared", "permits", "sets", "once", "any"}

// leaseWorkloads lists the workloads that a plan with Leases may have.
var leaseWorkloads = []string{"", "shared", "permits", "sets"}

// Works returns all valid values of Plan.Work.
func Works() []string {
	return append(slices.Clone(basicWorkloads), MinHoldWork, LeaderWork, MaintenanceWork, BankWork, NestedWork, DeadlinesWork, LoopsWork, CronWork)
}

// DrawWork selects the workload for a seed on the real-time tiers. One third of the seeds use only exclusive locks, one
// third use the mixed workload "any", and the rest use a randomly chosen basic workload.
func DrawWork(seed uint64) string {
	d := NewDice(seed, 6)
	if third := d.IntN(3); third < 2 {
		return []string{"", "any"}[third]
	}
	return Pick(d, basicWorkloads...)
}

// With returns a copy of the plan with additional faults. All faults are sorted by At.
func With(p Plan, more ...Fault) Plan {
	p.Faults = slices.Concat(p.Faults, more)
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return p
}

// WithWork returns a copy of the plan with the given workload and with Features cleared. It increases Names if the
// workload requires more lock names. If the workload does not support Leases, the plan uses regular locks instead.
func (p Plan) WithWork(work string) Plan {
	if p.Leases && !slices.Contains(leaseWorkloads, work) {
		p.Leases = false
		p.LongTTL = 0
	}
	p.Work = work
	p.Features = nil
	p.Names = max(p.Names, minNames[work])
	return p
}

// WithRates returns a copy of the plan in which each node has a random clock rate within the plan's drift allowance.
func (p Plan) WithRates() Plan {
	d := NewDice(p.Seed, 1)
	p.Rates = make([]float64, p.Nodes)
	for i := range p.Rates {
		p.Rates[i] = 1 + (2*d.Float64()-1)*p.Drift*0.9
	}
	return p
}

// WithParts adds network partitions between clients and nodes for half of all seeds. The partitions temporarily make
// some nodes unreachable, either for individual clients or for all clients simultaneously. In the latter case, the set
// of unreachable nodes is rotated by one for each client, so that consecutive clients reach different majorities.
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
				Kind: Pick(d, Part, PartIn, PartOut), Client: 1 + d.IntN(p.Clients), Nodes: d.randomNodes(p.Nodes)})
		}
	}
	return p
}

// WithTTLs assigns different TTLs to the clients for some seeds. The resulting plan switches the MaxTTL between these
// TTLs, as an operator might, and restarts nodes from a backup or without data. Clients whose TTL exceeds the MaxTTL
// acquire long locks. Only a minority of the nodes lose data, because locks with a TTL above the minimum quarantine
// would otherwise be unsafe.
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
		losesData := f.Kind.Forgets() && (f.Kind != KillKeep || p.Persist == "none")
		affectsMinority := f.On != nil || slices.ContainsFunc(f.Nodes, func(n int) bool { return slices.Contains(minority, n) })
		return losesData || affectsMinority && !f.Kind.OfClient() && !f.Kind.OfNetwork()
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
	p.Hold *= by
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
		f.Deadline *= by
	}
	return p
}
