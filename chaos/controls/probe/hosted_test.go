package probe

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/sim"
)

// hosted are the schedules about hosted endpoints. Each is a plan of the tier stack, in which three clients stand for
// election and a fourth tries a private name now and then.
var hosted = schedules{
	"failover ends a wait": func(w *world) {
		w.playPlan(electionPlan + "nodes 1\nfault 2s +2s node 1 endpoint-failover 500ms")
	},
	"stale token ends a wait": func(w *world) {
		w.playPlan(electionPlan + "nodes 3\nfault 2s +2s node 1,2,3 reject-login")
	},
	// A Locker checks its nodes in the background, and that may find a closed connection before a try does. With so
	// many faults, some fall between such a check and a try.
	"closed connection fails a try": func(w *world) {
		lines := "nodes 1\n"
		for at := time.Second; at < 5*time.Second; at += 70 * time.Millisecond {
			lines += fmt.Sprintf("fault %v node 1 close\n", at)
		}
		w.playPlan(electionPlan + lines)
	},
}

// electionPlan has the lines that all plans of these schedules share.
const electionPlan = `tier stack
clients 4
share 1
names 1
ttl 1s
maxttl 1s
drift 0.01
duration 7s
persist none
guard on
fencing on
work leader
`

// playPlan plays a plan in a bubble and on a fleet of its own.
func (w *world) playPlan(text string) {
	plan, err := fault.ParsePlan(text)
	if err != nil {
		w.t.Fatal(err)
	}
	played := sim.Run(w.t, plan)
	if played.Err != nil {
		w.t.Error(played.Err)
	}
	w.foundInPlan = check.Records(played.Header, played.Records, check.Tally{}).Violations()
}
