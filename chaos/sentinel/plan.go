package sentinel

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// MaintenancePlan generates a plan with a single fault from a seed. Consecutive seeds cycle through the given kinds.
// The plan uses the library's default TTL and quarantine, because shorter values would not shorten Sentinel's delays.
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
