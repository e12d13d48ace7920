package cluster

import (
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// minFaults is the minimum number of faults in a plan. If fewer kinds are requested, they are repeated.
const minFaults = 4

// WithFaults returns p with at least one fault of each given kind and a duration long enough to run those faults. The
// seed determines their order. About half of the faults start after the quarantine caused by the previous fault, and
// the rest start during it.
func WithFaults(p fault.Plan, kinds []fault.Kind) fault.Plan {
	d := fault.NewDice(p.Seed, 23)
	if len(kinds) > 0 {
		rounds := (minFaults + len(kinds) - 1) / len(kinds)
		kinds = slices.Repeat(kinds, rounds)
	}
	p.Faults = nil
	at := p.TTL
	for _, i := range d.Perm(len(kinds)) {
		f := generateFault(d, p, kinds[i])
		f.At = at + d.Between(p.TTL/2, 2*p.TTL)
		p.Faults = append(p.Faults, f)
		at = f.At + f.For + p.ClusterTimeout // The cluster takes about that long to become healthy.
		if d.IntN(2) == 0 {
			at += stage.Voting(p) - p.ClusterTimeout
		}
	}
	p.Duration = at + 4*p.TTL
	return p
}

// generateFault generates a fault of the given kind. The caller sets its start time.
func generateFault(d fault.Dice, p fault.Plan, kind fault.Kind) fault.Fault {
	f := fault.Fault{Kind: kind, Nodes: d.Order(p.Nodes)[:1]}
	switch kind {
	case fault.PlannedFailover:
		f.Nodes = chooseFailoverNodes(d, p.Nodes)
	case fault.ForcedFailover:
		f.Nodes = chooseFailoverNodes(d, p.Nodes)
		f.For = d.Between(p.TTL/4, 2*p.TTL)
	case fault.MoveSlot, fault.AbandonMove, fault.ReplicaAway:
		f.For = d.Between(p.TTL/4, 2*p.TTL)
	default:
		// A replica takes over about two and a half node timeouts after its master becomes unresponsive. One master in
		// four recovers before that.
		f.For = d.Between(3*p.ClusterTimeout, 4*p.ClusterTimeout)
		if d.IntN(4) == 0 {
			f.For = d.Between(p.TTL/10, 2*p.ClusterTimeout)
		}
		if d.IntN(2) == 0 {
			op := fault.Pick(d, fault.Acquire, fault.Acquire, fault.Release)
			f.On = &fault.Point{Op: op, After: d.IntN(2) == 0, Vote: 1 + d.IntN(p.Nodes/2+1)}
			f.Nodes = nil
		}
	}
	return f
}

// chooseFailoverNodes chooses one node, a majority or all nodes, as in the maintenance window of a managed service.
func chooseFailoverNodes(d fault.Dice, nodes int) []int {
	count := fault.Pick(d, 1, nodes/2+1, nodes)
	return fault.Sorted(d.Order(nodes)[:count])
}
