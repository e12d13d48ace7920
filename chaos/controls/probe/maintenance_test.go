package probe

import (
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/chaos/stage"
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

func drawnMaintenancePlan(p *fault.Plan) {
	*p = sim.MaintenancePlan(p.Tier, p.Seed, stage.RoutineKinds())
}
