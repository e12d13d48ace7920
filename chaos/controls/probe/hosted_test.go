package probe

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/sim"
)

// hostedSchedules inject the faults of managed services. Each is a plan for the stack tier, in which three clients
// campaign for leadership and a fourth periodically calls TryLock on an uncontended lock.
var hostedSchedules = schedules{
	"failover ends a wait": func(f *fixture) {
		f.runPlan(electionPlan + "nodes 1\nfault 2s +2s node 1 endpoint-failover 500ms")
	},
	"stale token ends a wait": func(f *fixture) {
		f.runPlan(electionPlan + "nodes 3\nfault 2s +2s node 1,2,3 reject-login")
	},
	// A Locker's background health check may find a closed connection before a TryLock call does. With this many
	// faults, some fall between a health check and a call.
	"closed connection fails a try": func(f *fixture) {
		lines := "nodes 1\n"
		for at := time.Second; at < 5*time.Second; at += 70 * time.Millisecond {
			lines += fmt.Sprintf("fault %v node 1 close\n", at)
		}
		f.runPlan(electionPlan + lines)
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

// runPlan runs a plan in simulated time on a separate fleet, and stores its violations in planViolations.
func (f *fixture) runPlan(text string) {
	plan, err := fault.ParsePlan(text)
	if err != nil {
		f.t.Fatal(err)
	}
	outcome := sim.Run(f.t, plan)
	if outcome.Err != nil {
		f.t.Error(outcome.Err)
	}
	f.planViolations = check.Records(outcome.Header, outcome.Records, check.Tally{}).Violations()
}
