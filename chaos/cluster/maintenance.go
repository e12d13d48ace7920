package cluster

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// RoutineKinds returns the fault kinds used in cluster maintenance plans.
func RoutineKinds() []fault.Kind {
	return []fault.Kind{fault.KillKeep, fault.PlannedFailover, fault.ReplicaAway}
}

// MaintenancePlan generates a maintenance plan from a seed, using a subset of [RoutineKinds]. The plan is either a
// rolling failover of the masters or a rolling restart of the servers, and consecutive seeds alternate between the two.
// It uses the default TTL, quarantine and cluster-node-timeout.
func MaintenancePlan(seed uint64, nodes int, kinds []fault.Kind) fault.Plan {
	p := fault.Plan{
		Tier: "cluster", Seed: seed, Nodes: nodes, Names: 6, TTL: 10 * time.Second, LongTTL: 14 * time.Second,
		ClusterTimeout: 15 * time.Second,
	}
	d := fault.NewDice(seed, 27)
	restartKinds := slices.DeleteFunc(slices.Clone(kinds), func(k fault.Kind) bool { return k == fault.PlannedFailover })
	var events []stage.Event
	if len(restartKinds) > 0 {
		events = append(events, restartEvent(d.Order(nodes), restartKinds))
	}
	if len(restartKinds) < len(kinds) {
		events = append(events, failoverEvent(d.Order(nodes)))
	}
	return stage.MaintenancePlan(p, events[seed%uint64(len(events))])
}

// restartEvent restarts the replicas of the nodes and then their masters, as far as kinds allows. Each server is down
// for 3 s and needs another 2 s to serve requests. The next server stops 5 s after that.
func restartEvent(nodes []int, kinds []fault.Kind) stage.Event {
	const downtime, gap = 3 * time.Second, 7 * time.Second
	e := stage.Event{Pause: stage.Settling}
	if slices.Contains(kinds, fault.ReplicaAway) {
		e.Faults = stage.InTurn(fault.Fault{Kind: fault.ReplicaAway, For: downtime}, nodes, gap)
	}
	if slices.Contains(kinds, fault.KillKeep) {
		first := fault.Fault{At: time.Duration(len(e.Faults)) * (downtime + gap), Kind: fault.KillKeep, For: downtime}
		e.Faults = append(e.Faults, stage.InTurn(first, nodes, gap)...)
		e.Pause = 18 * time.Second
	}
	return e
}

// failoverEvent returns an event that replaces the master of each node. The failovers are planned a second apart, but
// each waits for a healthy cluster.
func failoverEvent(nodes []int) stage.Event {
	return stage.Event{Faults: stage.InTurn(fault.Fault{Kind: fault.PlannedFailover}, nodes, time.Second), Pause: 15 * time.Second}
}
