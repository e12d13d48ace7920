package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

func isLongLockSeed(seed uint64) bool { return seed%10 == 7 }

// LongLockPlan makes a plan for the tier sim or stack in which nodes restart under long locks (R19). Its TTL is some
// seconds, so that a client finds a restarted node well within a quarantine.
func LongLockPlan(tier string, seed uint64) fault.Plan {
	d := newDraft(tier, seed, 21, 3*time.Second, []int{3, 3, 3, 4, 5, 5}, 4, "none", "everysec", "always")
	d.Clients += fault.ShortClients
	d.LongTTL = time.Duration(8+d.IntN(8)) * d.TTL
	d.Calm = d.IntN(2) == 0
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "", "shared", "shared", "any", "any", "permits", "sets"))
	if tier == "stack" {
		d.Nodes = 3 // Embedded nodes are slow, and each further node makes the plan longer too.
	}

	// A minority misses the first grants, so that some leases are on a bare majority.
	missing := fault.Sorted(d.Order(d.Nodes)[:(d.Nodes-1)/2])
	start := fault.Fault{For: d.Between(d.TTL/4, d.TTL), Kind: fault.CutIn, Nodes: missing}
	theme := fault.Pick(d.Dice, d.restartInTurn, d.restartInTurn, d.restartInTurn, d.restartMost, d.restartBesideSilence)
	d.Duration = theme(start.For+d.Upto(d.TTL)) + 3*d.TTL
	if d.IntN(3) == 0 {
		d.addOtherFaults()
	}
	return fault.With(d.Plan, start)
}

// restartKind draws how a node loses its data, or does not.
func (d *draft) restartKind() fault.Kind {
	kinds := []fault.Kind{fault.KillEmpty, fault.KillEmpty, fault.Flush, fault.KillKeep}
	if d.Tier == "sim" {
		kinds = append(kinds, fault.PowerLoss, fault.Failover)
	}
	return fault.Pick(d.Dice, kinds...)
}

// restartInTurn restarts each node when the one before votes again. Some come back from a backup, with locks
// that were released since.
func (d *draft) restartInTurn(at time.Duration) (ends time.Duration) {
	kind := d.restartKind()
	if d.IntN(5) == 0 {
		kind = fault.Restore
		d.add(fault.Backup, at*9/10, 0, d.Order(d.Nodes)...)
	}
	for _, n := range d.Order(d.Nodes) {
		ends = d.add(kind, at, d.TTL/8, n)
		at = ends + d.Between(d.TTL*7/4, 3*d.TTL)
	}
	return ends
}

// restartMost restarts a majority at once, or all nodes, which then copy from each other.
func (d *draft) restartMost(at time.Duration) (ends time.Duration) {
	most := d.Order(d.Nodes)[:d.Nodes/2+1+d.IntN((d.Nodes+1)/2)]
	d.add(fault.KillKeep, at, d.TTL/4, most[1:]...)
	return d.add(d.restartKind(), at+d.Upto(d.TTL/4), d.TTL/4, most[0]) + 2*d.TTL
}

// restartBesideSilence restarts one node while so many are silent that it cannot get a copy.
func (d *draft) restartBesideSilence(at time.Duration) (ends time.Duration) {
	nodes := d.Order(d.Nodes)
	silence := fault.Fault{
		At: at, For: d.Between(2*d.TTL, d.LongTTL*3/2), Kind: fault.Pick(d.Dice, fault.Cut, fault.Pause),
		Nodes: fault.Sorted(nodes[1 : 1+d.Nodes/2]),
	}
	d.Plan = fault.With(d.Plan, silence)
	d.add(d.restartKind(), at+d.Upto(d.TTL/2), d.TTL/4, nodes[0])
	return silence.At + silence.For
}

// addOtherFaults adds random faults of the network and of clients, which can make a node miss a release.
func (d *draft) addOtherFaults() {
	themed := d.Faults
	d.random(slices.DeleteFunc(fault.Whole(unreal...), func(k fault.Kind) bool { return !k.OfNetwork() && !k.OfClient() }))
	d.Plan = fault.With(d.WithParts(), themed...)
}
