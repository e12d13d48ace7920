package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// Plan generates a plan for the "sim" tier from a seed. Most seeds produce a [SwarmPlan]. The rest produce a plan with
// a single failure scenario or with a large number of processes.
func Plan(seed uint64) fault.Plan { return planOfSeed("sim", seed) }

// StackPlan generates a plan for the "stack" tier from a seed. It works like [Plan], except that it occasionally
// produces a [HostedPlan].
func StackPlan(seed uint64) fault.Plan {
	if stage.DrawsHostedPlan(seed) {
		return HostedPlan(seed)
	}
	return planOfSeed("stack", seed)
}

func planOfSeed(tier string, seed uint64) fault.Plan {
	if isIncidentSeed(seed) {
		return incidentPlan(tier, seed)
	}
	if isLargePlanSeed(seed) {
		return largePlan(tier, seed)
	}
	return SwarmPlan(tier, seed)
}

// HostedPlan generates a plan for the "stack" tier that runs leader elections on simulated managed services. The TTL is
// long enough that most faults span several polls by a waiter, as well as a probe of a node that the client considers
// down.
func HostedPlan(seed uint64) fault.Plan {
	ttl := time.Second + fault.NewDice(seed, 20).Upto(3*time.Second).Truncate(time.Millisecond)
	return stage.HostedPlan("stack", seed, ttl)
}

// draft is a plan under construction, together with the random number generator that its methods use.
type draft struct {
	fault.Plan
	fault.Dice
}

func newDraft(tier string, seed uint64) *draft {
	return &draft{Dice: fault.NewDice(seed, 2), Plan: fault.Plan{Tier: tier, Seed: seed, Drift: 0.01, Guard: true, Fencing: true}}
}

// SwarmPlan generates a plan for the "sim" or "stack" tier from a random subset of the suite's options: a workload,
// library features, a lock duration, node settings and fault sequences.
//
// Each plan uses only a subset because faults can mask bugs. For example, a crashed holder blocks its lock, and the
// checkers must accept any delay on a lossy network, so a plan that enabled everything would detect few violations.
func SwarmPlan(tier string, seed uint64) fault.Plan {
	d := newDraft(tier, seed)
	d.chooseFleet()
	if d.OneIn(3) {
		d.generateContention()
		d.chooseFeatures()
		d.addBriefFaults()
		d.maybeAddMixUp()
		return d.Plan
	}
	d.chooseWorkload()
	d.chooseLockDuration()
	d.chooseFeatures()
	if d.OneIn(6) {
		d.addMaintenance()
	} else {
		d.addEpisodes()
		d.maybeAddMixUp()
	}
	d.maybeDelayUnlocks()
	return d.Plan
}

// FindPlan tries consecutive seeds, starting at seed, and returns the first [SwarmPlan] that isWanted accepts.
func FindPlan(tier string, seed uint64, isWanted func(fault.Plan) bool) fault.Plan {
	for ; ; seed++ {
		if p := SwarmPlan(tier, seed); isWanted(p) {
			return p
		}
	}
}

// chooseFleet chooses the number of nodes, their settings and the quality of the network.
func (d *draft) chooseFleet() {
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

// chooseWorkload chooses a workload for a few clients.
func (d *draft) chooseWorkload() {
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

// chooseLockDuration gives half of the plans long locks. In half of those plans, the long locks are leases of an hour.
func (d *draft) chooseLockDuration() {
	if d.OneIn(2) {
		return
	}
	d.addLongLocks()
	if d.OneIn(2) {
		return
	}
	d.LongTTL = time.Hour
	d.Leases = true
	// Each client gets its own Locker and ledger, so that a fault of one client ends no other client's leases.
	d.Share = 1
	d.Calm = true // A request that arrives twice would set a released lease again.
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "", "shared", "permits", "sets"))
}

// addLongLocks makes the clients acquire long locks (R19), and adds some clients that acquire regular locks. The TTL
// becomes several seconds, so that a client notices a restarted node well within its quarantine.
func (d *draft) addLongLocks() {
	d.setTTL(d.Between(4*time.Second, 5*time.Second))
	d.Clients += fault.ShortClients
	d.LongTTL = time.Duration(fault.Pick(d.Dice, 2, 4, 8, 12)) * d.TTL
}

// extraFeatures are chosen with a separate generator, so that adding one does not change the rest of a seed's plan.
var extraFeatures = []fault.Feature{fault.JoinedFeature, fault.FailOnNoQuorumFeature, fault.ForceUnlockFeature}

// chooseFeatures adds a subset of the features. Half of the plans get few of them, and some get most.
func (d *draft) chooseFeatures() {
	rarity := fault.Pick(d.Dice, 12, 12, 4, 2)
	for _, f := range fault.Features() {
		if slices.Contains(extraFeatures, f) {
			continue
		}
		if d.OneIn(rarity) && !slices.Contains(d.Features, f) {
			d.Features = append(d.Features, f)
		}
	}
	if d.MayUse(fault.SetsFeature) {
		d.Names = max(d.Names, 2)
	}
	// Some checks and controls need plans without any feature, so those plans must not become rarer.
	if len(d.Features) > 0 {
		d.chooseExtraFeatures()
	}
}

// chooseExtraFeatures adds a subset of extraFeatures.
func (d *draft) chooseExtraFeatures() {
	dice := fault.NewDice(d.Seed, 42)
	for _, f := range extraFeatures {
		hasEnoughNames := f != fault.JoinedFeature || d.Names > 1
		if dice.OneIn(4) && hasEnoughNames {
			d.Features = append(d.Features, f)
		}
	}
}

// addNodeFault adds a fault of the given nodes, and returns when it ends. Unless the fault is instantaneous, it lasts a
// twentieth of the TTL plus a random time of at most maxExtra.
func (d *draft) addNodeFault(kind fault.Kind, at, maxExtra time.Duration, nodes ...int) (ends time.Duration) {
	f := fault.Fault{At: at, Kind: kind, Nodes: fault.Sorted(nodes)}
	if !kind.Instant() {
		f.For = d.TTL/20 + d.Upto(maxExtra)
	}
	d.addFaults(f)
	return f.At + f.For
}

// addFaults adds faults to the plan. It skips a fault that needs nodes and has none, such as a fault of a minority in a
// fleet of one node.
func (d *draft) addFaults(faults ...fault.Fault) {
	for _, f := range faults {
		needsNodes := f.On == nil && !f.Kind.OfClient() || f.Kind == fault.Part
		if len(f.Nodes) > 0 || !needsNodes {
			d.Plan = fault.With(d.Plan, f)
		}
	}
}

// minority returns how many nodes may fail while a majority remains.
func (d *draft) minority() int { return (d.Nodes - 1) / 2 }
