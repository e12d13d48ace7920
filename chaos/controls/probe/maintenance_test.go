package probe

import (
	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/redlocktest"
)

// maintenancePlan has the lines that these plans share: two short locks, two long locks and two contending clients.
const maintenancePlan = `work maintenance
clients 6
names 2
drift 0.01
persist always
guard on
fencing on
`

// maintenanceSchedules check that a held lock survives routine maintenance. Each is a plan.
var maintenanceSchedules = schedules{
	// The outage and the quarantine together are longer than the long TTL, whenever the last renewal was.
	"no short renewal": func(f *fixture) {
		f.runPlan(maintenancePlan + `tier stack
			nodes 1
			ttl 10s
			maxttl 10s
			longttl 12s
			duration 25s
			maxpause 15s
			fault 6s +3s node 1 kill-keep`)
	},
}

// clusterSchedules are the maintenance schedules that need a real Redis Cluster and real time.
var clusterSchedules = schedules{
	// In a roll call, the other servers confirm that they do not own the hash slot. Without it, a new master renews no
	// locks for 9.5 s.
	"no roll call": func(f *fixture) {
		f.runOnCluster(maintenancePlan + `tier cluster
			nodes 3
			ttl 4s
			maxttl 4s
			longttl 5s
			clustertimeout 5s
			duration 14s
			maxpause 13s
			fault 3s node 1,2 planned-failover`)
	},
}

// runOnCluster runs a plan on a cluster of its own.
func (f *fixture) runOnCluster(text string) {
	redlocktest.RequireServer(f.t)
	found := chaos.RunInTest(f.t, chaos.Config{Tier: chaos.Cluster, Plan: text})
	if len(found.Errors) > 0 {
		f.t.Fatal(found.Errors)
	}
	outcome := found.Worst[0]
	f.planViolations = check.Records(outcome.Header, outcome.Records, check.Tally{}).Violations()
}
