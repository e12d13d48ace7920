package stage

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/redlock"
)

// DrawsHostedPlan reports whether a seed produces a [HostedPlan] on the tiers that support it.
func DrawsHostedPlan(seed uint64) bool { return fault.NewDice(seed, 28).OneIn(12) }

// HostedPlan generates a plan that injects faults typical of managed services while three candidates run a leader
// election.
//
// The plan closes idle connections first, because the reconnection check applies only if no other fault has occurred.
// Failovers, authentication failures and connections closed in mid-request follow in any order, and may overlap the
// quarantine after a failover. The plan runs until the deadline for electing a leader, without the extra time that the
// checkers allow for an overloaded machine. In real-time runs, a missing leader can therefore only be detected by
// requiring a minimum value of check.Tally.Reelected.
//
// Any number of nodes may lose their most recent writes. This is within the assumptions of C1, because no lock lasts
// longer than the quarantine and a demoted master accepts no writes.
func HostedPlan(tier string, seed uint64, ttl time.Duration) fault.Plan {
	d := fault.NewDice(seed, 19)
	p := fault.Plan{
		Tier: tier, Seed: seed, Nodes: fault.Pick(d, 1, 1, 1, 3, 3, 3, 3, 5), Clients: 4, Share: 1, Names: 1,
		TTL: ttl, MaxTTL: ttl, Drift: 0.01, Persist: "none", Guard: true, Fencing: true, Work: fault.LeaderWork,
	}
	at := ttl / 2
	for range 2 {
		at += d.Between(ttl/2, ttl)
		p.Faults = append(p.Faults, fault.Fault{At: at, Kind: fault.Close, Nodes: chooseHostedNodes(d, p.Nodes)})
	}
	at += ttl / 2
	kinds := []fault.Kind{fault.EndpointFailover, fault.RejectLogin, fault.Close, fault.Pick(d, fault.HostedKinds()...)}
	for _, i := range d.Perm(len(kinds)) {
		f := hostedFault(d, p, kinds[i])
		f.At = at + d.Between(ttl/10, ttl*3/2)
		p.Faults = append(p.Faults, f)
		at = f.At + f.By + f.For
	}
	p.Duration = at + Bound(p) - busyAllowance(p) + ttl
	return p
}

// hostedFault generates a fault of the given kind. The caller sets its start time.
func hostedFault(d fault.Dice, p fault.Plan, kind fault.Kind) fault.Fault {
	if kind == fault.Close {
		op := fault.Pick(d, fault.Acquire, fault.Extend, fault.Release)
		return fault.Fault{Kind: kind, On: &fault.Point{Op: op, After: d.IntN(2) == 0, Vote: 1 + d.IntN(p.Nodes)}}
	}
	f := fault.Fault{Kind: kind, Nodes: chooseHostedNodes(d, p.Nodes), For: d.Between(p.TTL/4, 2*p.TTL)}
	if kind == fault.EndpointFailover && d.IntN(4) > 0 {
		f.By = d.Upto(p.TTL)
	}
	return f
}

// chooseHostedNodes chooses the nodes that a fault affects. Most often these are all nodes, as happens when the
// endpoints share an access token or a maintenance window.
func chooseHostedNodes(d fault.Dice, nodes int) []int {
	count := fault.Pick(d, nodes, nodes, nodes/2+1, 1)
	return fault.Sorted(d.Order(nodes)[:count])
}

// Credentials returns the username and password that a client process authenticates with, or two empty strings if it
// has none. In a plan with authentication failures, every other process has a password so that both WRONGPASS and
// NOAUTH errors occur. A node that does not require a password accepts any password.
func Credentials(p fault.Plan, process int) (user, password string) {
	if process%2 == 0 || !fault.Has(p, fault.RejectLogin) {
		return "", ""
	}
	return "default", "token"
}

// RefusedForNow reports whether a fault in the plan may explain why a new Locker failed with err. If so, the client
// process is restarted after one TTL.
func RefusedForNow(p fault.Plan, err error) bool {
	return errors.Is(err, redlock.ErrConfig) && fault.Has(p, fault.RejectLogin, fault.EndpointFailover)
}
