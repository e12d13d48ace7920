package sentinel

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// MaintenancePlan makes the plan of a seed, with a single fault. Consecutive seeds cycle through the given kinds. The
// TTL and the quarantine are the library's defaults, since the delays of Sentinel do not shrink with them.
func MaintenancePlan(seed uint64, kinds []fault.Kind) fault.Plan {
	p := fault.Plan{Tier: "sentinel", Seed: seed, Nodes: 1, Names: 6, TTL: 10 * time.Second, LongTTL: 14 * time.Second}
	f := fault.Fault{Kind: kinds[seed%uint64(len(kinds))], Nodes: []int{1}}
	pause := 17 * time.Second
	if f.Kind == fault.ReplicaAway {
		f.For = 20 * time.Second
		pause = 2 * time.Second
	}
	p = stage.MaintenancePlan(p, stage.Event{Faults: []fault.Fault{f}, Pause: pause})
	p.Persist = "everysec"
	return p
}
