package probe

import (
	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/redlocktest"
)

// maintenancePlan has the lines that all plans of these schedules share: two short locks, two long ones, two rivals.
const maintenancePlan = `work maintenance
clients 6
names 2
drift 0.01
persist always
guard on
fencing on
`

// maintenance are the schedules in which a held lock must outlast a routine event. Each is a plan.
var maintenance = schedules{
	// The outage and the quarantine together are longer than the long TTL, whenever the last renewal was.
	"no short renewal": func(w *world) {
		w.playPlan(maintenancePlan + `tier stack
			nodes 1
			ttl 10s
			maxttl 10s
			longttl 12s
			duration 25s
			maxpause 15s
			fault 6s +3s node 1 kill-keep`)
	},
}

// onCluster are the maintenance schedules that need a real Redis Cluster and real time.
var onCluster = schedules{
	// Without a roll call, a new master renews nothing for a lag of 9.5 s.
	"no roll call": func(w *world) {
		w.playOnCluster(maintenancePlan + `tier cluster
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

// playOnCluster plays a plan on a cluster of its own.
func (w *world) playOnCluster(text string) {
	redlocktest.RequireServer(w.t)
	found := chaos.RunInTest(w.t, chaos.Config{Tier: chaos.Cluster, Plan: text})
	if len(found.Errors) > 0 {
		w.t.Fatal(found.Errors)
	}
	played := found.Worst[0]
	w.foundInPlan = check.Records(played.Header, played.Records, check.Tally{}).Violations()
}
