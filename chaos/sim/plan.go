package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// unreal is what embedded nodes cannot suffer: they have no clock of their own, no Sentinel,
// and no disk that could lose what was written to it.
var unreal = []fault.Kind{fault.Jump, fault.PowerLoss, fault.Failover, fault.Sleep}

// Kinds are the faults of a tier. Those of rented endpoints need a client library, which only the tier stack has.
func Kinds(tier string) []fault.Kind {
	kinds := slices.DeleteFunc(fault.Kinds(), fault.Kind.OfCluster)
	if tier == "stack" {
		return slices.DeleteFunc(kinds, func(k fault.Kind) bool { return slices.Contains(unreal, k) })
	}
	return slices.DeleteFunc(kinds, fault.Kind.Hosted)
}

// draft is a plan that is being drawn: random faults, and themes that these do not come to.
type draft struct {
	fault.Plan
	fault.Dice
}

// Plan makes the plan of a seed for the tier sim: mostly five nodes, a TTL of some hundred
// milliseconds, and a few kinds of faults out of all. One plan in ten is about waiting instead,
// one is a LongLockPlan, and one is a LeasePlan.
func Plan(seed uint64) fault.Plan {
	if seed%10 == 9 {
		return waitingPlan(seed)
	}
	if isLongLockSeed(seed) {
		return LongLockPlan("sim", seed)
	}
	if isLeaseSeed(seed) {
		return LeasePlan("sim", seed)
	}
	d := newDraft("sim", seed, 2, 200*time.Millisecond, []int{5, 5, 5, 5, 3, 3, 4, 7}, 6, "none", "everysec", "always")
	d.Duration = 6 * d.TTL
	if d.IntN(4) == 0 {
		d.MaxTTL += d.Upto(d.TTL)
	}
	kinds := fault.Whole(fault.Sleep) // machines sleep in plans of their own
	if d.IntN(2) > 0 {
		kinds = fault.Whole(fault.Sleep, fault.Jump) // a jump voids C1
	}
	switch d.IntN(8) {
	case 0, 1: // clocks are off by hours, and no node forgets
		d.random(slices.DeleteFunc(kinds, fault.Kind.Forgets))
	case 2: // … and one does, between two outages of others
		d.inTurn()
	default:
		d.random(kinds)
	}
	if d.IntN(2) == 0 {
		d.Plan = d.WithRates()
	}
	if !orderly(d.Plan) { // there tokens depend on who can be asked
		d.Plan = d.WithParts()
	}
	d.Plan, d.Dice = d.WithWork(fault.DrawWork(seed)), fault.NewDice(seed, 12)
	fault.Pick(d.Dice, d.spared, d.spared, d.rolling, d.unused, d.blackout, d.beside, d.suspended, d.suspended)()
	if d.Work == "once" { // quarantines have to end by the same clients
		d.Duration += 2*d.MaxTTL + time.Second
	}
	if d.IntN(8) == 0 { // TTLs as they are in use: pauses that are not a part of them are short then
		d.Plan = d.Slower(5 + d.IntN(40))
	}
	return d.WithTTLs()
}

// StackPlan makes the plan of a seed for the tier stack. One in ten is a HostedPlan, one is a LongLockPlan,
// one is a LeasePlan, and the others are a RandomStackPlan.
func StackPlan(seed uint64) fault.Plan {
	if stage.IsHostedSeed(seed) {
		return HostedPlan(seed)
	}
	if isLongLockSeed(seed) {
		return LongLockPlan("stack", seed)
	}
	if isLeaseSeed(seed) {
		return LeasePlan("stack", seed)
	}
	return RandomStackPlan(seed)
}

// RandomStackPlan makes a plan for the tier stack, which is smaller than one of sim and has one theme: nobody wants
// anything for a while, and most nodes forget then. That lasts until they must vote again, so
// that the next who wants a name must have it at once.
func RandomStackPlan(seed uint64) fault.Plan {
	d := newDraft("stack", seed, 3, 300*time.Millisecond, []int{5, 5, 5, 3}, 5, "none", "always")
	d.Duration = 5 * d.TTL
	d.random(fault.Whole(unreal...))
	d.Plan, d.Dice = d.WithParts().WithWork(fault.DrawWork(seed)), fault.NewDice(seed, 16)
	if d.IntN(16) == 0 && d.Work != "once" { // where nobody is there to notice
		d.Rest = 3*d.TTL + stage.Settling + stage.Voting(d.Plan)
		d.Duration = (d.Rest + 2*d.TTL) * 3 / 2 // a third of it goes before the rest
		d.mostForget(d.Duration/3 + d.TTL)
	}
	return d.WithTTLs()
}

// HostedPlan makes the plan of a seed for the tier stack in which leaders are elected on rented endpoints. Its TTL is
// long enough for several polls of a waiter, and a probe of a node that is left out, to fall into most faults.
func HostedPlan(seed uint64) fault.Plan {
	ttl := time.Second + fault.NewDice(seed, 20).Upto(3*time.Second).Truncate(time.Millisecond)
	return stage.HostedPlan("stack", seed, ttl)
}

func newDraft(tier string, seed, dice uint64, leastTTL time.Duration, nodes []int, mostClients int, persist ...string) *draft {
	d := fault.NewDice(seed, dice)
	ttl := leastTTL + time.Duration(d.IntN(300))*time.Millisecond
	return &draft{Dice: d, Plan: fault.Plan{
		Tier: tier, Seed: seed, Nodes: fault.Pick(d, nodes...), Clients: 3 + d.IntN(mostClients-2), Names: 1 + d.IntN(2),
		TTL: ttl, MaxTTL: ttl, Drift: 0.01, Persist: fault.Pick(d, persist...), Guard: true, Fencing: true,
	}}
}

// random has faults of two of these kinds, or of more.
func (d *draft) random(kinds []fault.Kind) {
	d.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	d.Plan = fault.Generate(d.Plan, kinds[:2+d.IntN(len(kinds)-1)], true)
}

// add has a fault hit some nodes, for a twentieth of a TTL and up to so much longer, if it lasts at all.
func (d *draft) add(kind fault.Kind, at, upto time.Duration, nodes ...int) (ends time.Duration) {
	f := fault.Fault{At: at, Kind: kind, Nodes: fault.Sorted(nodes)}
	if !kind.Instant() {
		f.For = d.TTL/20 + d.Upto(upto)
	}
	d.Plan = fault.With(d.Plan, f)
	return f.At + f.For
}

// inTurn silences a minority, lets one of the others forget, and when that has
// caught up silences a minority of others still. A lock that was granted before
// by the first majority is known to none of those that may grant the next, but
// to the one that forgot: only its floor keeps its tokens above.
func (d *draft) inTurn() {
	d.Names, d.MaxTTL = 4+d.IntN(8), d.TTL // few locks a name, so that not every node knows of the last
	nodes, few := d.Order(d.Nodes), (d.Nodes-1)/2
	silence := func(at, length time.Duration, nodes []int) fault.Fault {
		kind := fault.Pick(d.Dice, fault.Cut, fault.CutIn, fault.Pause)
		return fault.Fault{At: at, For: length, Kind: kind, Nodes: fault.Sorted(nodes)}
	}
	kind, at := fault.Pick(d.Dice, fault.KillEmpty, fault.KillKeep, fault.PowerLoss, fault.Flush), d.TTL*8/5+d.Upto(d.TTL/4)
	back := d.add(kind, at, d.TTL/2, nodes[few])
	first := d.TTL/2 + d.Upto(d.TTL/2)
	d.Plan = fault.With(d.Plan, silence(first, at-first, nodes[:few]),
		silence(back+d.MaxTTL+d.TTL/2, d.TTL/2+d.Upto(d.TTL), nodes[few+1:2*few+1]))
}

// spared has all faults hit the same minority of the nodes, so that names must be had all the time.
func (d *draft) spared() {
	most, all := d.Order(d.Nodes)[(d.Nodes-1)/2:], d.Faults
	d.Faults = nil
	for _, f := range slices.DeleteFunc(all, aimless) {
		f.Nodes = slices.DeleteFunc(f.Nodes, func(n int) bool { return slices.Contains(most, n) })
		if len(f.Nodes) > 0 || f.Kind.OfClient() {
			d.Faults = append(d.Faults, f)
		}
	}
}

// rolling restarts one node after the other, as an upgrade does: some operators wait
// until each votes again, and some do not.
func (d *draft) rolling() {
	kind := fault.Pick(d.Dice, fault.KillKeep, fault.KillEmpty, fault.PowerLoss)
	at, pause := d.TTL/2, d.TTL/10+d.Upto(2*d.MaxTTL)
	d.Faults = nil
	for _, n := range d.Order(d.Nodes) {
		at = d.add(kind, at, d.TTL/4, n) + pause
	}
	d.Duration = max(d.Duration, at+d.MaxTTL)
}

// unused is a fleet that nobody uses for a while.
func (d *draft) unused() {
	d.Rest = d.Between(d.TTL, 4*d.TTL)
	d.Duration += d.Rest
}

// blackout has most nodes forget: when their quarantine is over names must be had again, whoever comes by.
func (d *draft) blackout() { d.Duration = d.mostForget(d.TTL) + 5*d.MaxTTL + time.Second }

// mostForget has most nodes, or all, forget at once, and no other fault.
func (d *draft) mostForget(at time.Duration) (ends time.Duration) {
	d.Faults = nil
	kind := fault.Pick(d.Dice, fault.Flush, fault.KillEmpty, fault.KillKeep)
	return d.add(kind, at, d.TTL/2, d.Order(d.Nodes)[:d.Nodes/2+1+d.IntN((d.Nodes+1)/2)]...)
}

// beside has, every other time, a client that holds for long rely on a node whose replica is promoted,
// since it does not reach some others, while the rest may still use the master before it. (R9)
func (d *draft) beside() {
	if d.IntN(2) > 0 {
		return
	}
	nodes, few := d.Order(d.Nodes), (d.Nodes-1)/2
	d.Clients = max(d.Clients, 4) // the second and the fourth hold for long
	d.Faults = []fault.Fault{
		{At: d.TTL / 2, For: 4 * d.TTL, Kind: fault.Part, Client: 2, Nodes: fault.Sorted(nodes[:few])},
		{At: d.Between(d.TTL, 2*d.TTL), For: d.Between(d.TTL, 2*d.TTL), Kind: fault.Failover, Nodes: []int{nodes[few]}},
	}
}

// suspended has the clients' machine sleep now and then.
func (d *draft) suspended() {
	for range 1 + d.IntN(4) {
		d.Plan = fault.With(d.Plan, d.Nap(d.Duration/10+d.Upto(d.Duration*8/10), d.TTL))
	}
}
