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

// Kinds are the faults of a tier. Only stack has a client library for those of rented endpoints, and nodes that evict.
func Kinds(tier string) []fault.Kind {
	kinds := slices.DeleteFunc(fault.Kinds(), fault.Kind.OfCluster)
	if tier == "stack" {
		return slices.DeleteFunc(kinds, func(k fault.Kind) bool { return slices.Contains(unreal, k) })
	}
	return slices.DeleteFunc(kinds, func(k fault.Kind) bool { return k.Hosted() || k == fault.Evict })
}

// Plan makes the plan of a seed for the tier sim.
func Plan(seed uint64) fault.Plan { return SwarmPlan("sim", seed) }

// StackPlan makes the plan of a seed for the tier stack: now and then a HostedPlan, and otherwise a SwarmPlan.
func StackPlan(seed uint64) fault.Plan {
	if stage.DrawsHostedPlan(seed) {
		return HostedPlan(seed)
	}
	return SwarmPlan("stack", seed)
}

// HostedPlan makes the plan of a seed for the tier stack in which leaders are elected on rented endpoints. Its TTL is
// long enough for several polls of a waiter, and a probe of a node that is left out, to fall into most faults.
func HostedPlan(seed uint64) fault.Plan {
	ttl := time.Second + fault.NewDice(seed, 20).Upto(3*time.Second).Truncate(time.Millisecond)
	return stage.HostedPlan("stack", seed, ttl)
}

// draft is a plan that is being drawn.
type draft struct {
	fault.Plan
	fault.Dice
}

// SwarmPlan makes a plan for the tier sim or stack out of a random subset of everything: a work, some features, a
// length of locks, settings of the nodes, and some episodes of faults.
//
// Leaving things out matters as much as combining them. A holder that dies blocks its name, and a lossy network
// excuses any delay, so a plan with everything would show little.
func SwarmPlan(tier string, seed uint64) fault.Plan {
	d := &draft{Dice: fault.NewDice(seed, 2), Plan: fault.Plan{Tier: tier, Seed: seed, Drift: 0.01, Guard: true, Fencing: true}}
	d.drawFleet()
	if d.OneIn(3) {
		d.drawCrowd()
		d.drawFeatures()
		d.drawBriefFaults()
		return d.Plan
	}
	d.drawWork()
	d.drawLockLength()
	d.drawFeatures()
	if d.OneIn(6) {
		d.drawMaintenance()
	} else {
		d.drawEpisodes()
	}
	return d.Plan
}

// FindPlan returns the first SwarmPlan that is wanted, from a seed on.
func FindPlan(tier string, seed uint64, isWanted func(fault.Plan) bool) fault.Plan {
	for ; ; seed++ {
		if p := SwarmPlan(tier, seed); isWanted(p) {
			return p
		}
	}
}

// drawFleet draws the nodes, their settings and the network.
func (d *draft) drawFleet() {
	d.Persist = fault.Pick(d.Dice, "none", "everysec", "always")
	if d.Tier == "sim" {
		d.Nodes = fault.Pick(d.Dice, 1, 3, 3, 3, 3, 4, 5, 5, 5, 7)
		d.Calm = d.OneIn(2)
		d.DefaultTimeout = d.OneIn(2)
		return
	}
	d.Nodes = fault.Pick(d.Dice, 1, 1, 3, 3, 3, 3, 3, 5) // Embedded nodes are slow.
	d.Eviction = fault.Pick(d.Dice, "", "", "", fault.VolatileEviction, fault.VolatileEviction, fault.AllKeysEviction)
	if d.OneIn(3) {
		d.Namespace = "shop:"
	}
}

// drawWork draws what a handful of clients do.
func (d *draft) drawWork() {
	d.setTTL(d.Between(300*time.Millisecond, 500*time.Millisecond))
	d.Clients = 3 + d.IntN(3)
	d.Names = 1 + d.IntN(2)
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "", "", "", "shared", "permits", "sets", "once", "any", "any", fault.CronWork))
	if d.Work == "once" {
		d.Nodes = min(d.Nodes, 3) // Each lock costs a handshake with every node.
	}
}

// setTTL sets the TTL and the MaxTTL.
func (d *draft) setTTL(ttl time.Duration) {
	d.TTL = ttl.Truncate(time.Millisecond)
	d.MaxTTL = d.TTL
}

// drawLockLength gives some plans long locks, and some leases of an hour.
func (d *draft) drawLockLength() {
	if d.OneIn(2) {
		return
	}
	d.addLongLocks()
	if d.OneIn(2) {
		return
	}
	d.LongTTL = time.Hour
	d.Leases = true
	d.Share = 1   // A ledger belongs to one Locker, which a fault of its only client ends.
	d.Calm = true // A request that arrives twice would set a released lease again.
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "", "shared", "permits", "sets"))
}

// addLongLocks makes the clients take long locks (R19), beside some more that do not. The TTL becomes some seconds, so
// that a client finds a restarted node well within a quarantine.
func (d *draft) addLongLocks() {
	d.setTTL(d.Between(4*time.Second, 5*time.Second))
	d.Clients += fault.ShortClients
	d.LongTTL = time.Duration(fault.Pick(d.Dice, 2, 4, 8, 12)) * d.TTL
}

// drawFeatures adds a subset of the features. Half of the plans get few of them, and some get most.
func (d *draft) drawFeatures() {
	rarity := fault.Pick(d.Dice, 12, 12, 4, 2)
	for _, f := range fault.Features() {
		if d.OneIn(rarity) && !slices.Contains(d.Features, f) {
			d.Features = append(d.Features, f)
		}
	}
	if d.MayUse(fault.SetsFeature) {
		d.Names = max(d.Names, 2)
	}
}

// add has a fault hit some nodes, for a twentieth of a TTL and up to so much longer, if it lasts at all.
func (d *draft) add(kind fault.Kind, at, upto time.Duration, nodes ...int) (ends time.Duration) {
	f := fault.Fault{At: at, Kind: kind, Nodes: fault.Sorted(nodes)}
	if !kind.Instant() {
		f.For = d.TTL/20 + d.Upto(upto)
	}
	d.addFaults(f)
	return f.At + f.For
}

// addFaults adds faults to the plan. It leaves out those that hit nothing, as with a minority of one node.
func (d *draft) addFaults(faults ...fault.Fault) {
	for _, f := range faults {
		needsNodes := f.On == nil && !f.Kind.OfClient() || f.Kind == fault.Part
		if len(f.Nodes) > 0 || !needsNodes {
			d.Plan = fault.With(d.Plan, f)
		}
	}
}

// minority is how many nodes may fail without taking the majority along.
func (d *draft) minority() int { return (d.Nodes - 1) / 2 }
