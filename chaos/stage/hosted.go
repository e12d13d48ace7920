package stage

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/redlock"
)

// DrawsHostedPlan says whether a seed gives a HostedPlan on the tiers that can play one.
func DrawsHostedPlan(seed uint64) bool { return fault.NewDice(seed, 28).OneIn(12) }

// HostedPlan makes a plan with the faults of rented endpoints, in which three candidates stand for election.
//
// The plan first closes idle connections, because the next attempt is required to succeed only if no other fault has
// happened. Failovers, rejected logins and connections that are closed in mid-request follow in any order, and may
// overlap the quarantine after a failover. The plan lasts until a leader must have been elected, without the allowance
// for a busy machine. So in real time only a floor on check.Tally.Reelected detects a missing leader.
//
// Any number of nodes may lose their last writes. That is within the assumptions of C1, because no lock is longer
// than the quarantine, and a demoted master takes no writes.
func HostedPlan(tier string, seed uint64, ttl time.Duration) fault.Plan {
	d := fault.NewDice(seed, 19)
	p := fault.Plan{
		Tier: tier, Seed: seed, Nodes: fault.Pick(d, 1, 1, 1, 3, 3, 3, 3, 5), Clients: 4, Share: 1, Names: 1,
		TTL: ttl, MaxTTL: ttl, Drift: 0.01, Persist: "none", Guard: true, Fencing: true, Work: fault.LeaderWork,
	}
	at := ttl / 2
	for range 2 {
		at += d.Between(ttl/2, ttl)
		p.Faults = append(p.Faults, fault.Fault{At: at, Kind: fault.Close, Nodes: hostedVictims(d, p.Nodes)})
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

// hostedFault draws a fault of the given kind. The caller sets its start time.
func hostedFault(d fault.Dice, p fault.Plan, kind fault.Kind) fault.Fault {
	if kind == fault.Close {
		op := fault.Pick(d, fault.Acquire, fault.Extend, fault.Release)
		return fault.Fault{Kind: kind, On: &fault.Point{Op: op, After: d.IntN(2) == 0, Vote: 1 + d.IntN(p.Nodes)}}
	}
	f := fault.Fault{Kind: kind, Nodes: hostedVictims(d, p.Nodes), For: d.Between(p.TTL/4, 2*p.TTL)}
	if kind == fault.EndpointFailover && d.IntN(4) > 0 {
		f.By = d.Upto(p.TTL)
	}
	return f
}

// hostedVictims draws the nodes that a fault hits. Most often it hits all nodes, as happens when the endpoints share an
// access token or a maintenance window.
func hostedVictims(d fault.Dice, nodes int) []int {
	count := fault.Pick(d, nodes, nodes, nodes/2+1, 1)
	return fault.Sorted(d.Order(nodes)[:count])
}

// Credentials returns the user and the password with which a process of clients logs in, or two empty strings. In a
// plan with rejected logins every other process has a password, so that both WRONGPASS and NOAUTH occur. A node that
// demands no password accepts any.
func Credentials(p fault.Plan, process int) (user, password string) {
	if process%2 == 0 || !fault.Has(p, fault.RejectLogin) {
		return "", ""
	}
	return "default", "token"
}

// RefusedForNow says whether a fault of the plan may explain why a new Locker was refused. Its process is then started
// again after a TTL.
func RefusedForNow(p fault.Plan, err error) bool {
	return errors.Is(err, redlock.ErrConfig) && fault.Has(p, fault.RejectLogin, fault.EndpointFailover)
}
