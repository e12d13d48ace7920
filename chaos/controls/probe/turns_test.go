package probe

import (
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/sim"
)

// calmPlan has the lines that all plans of these schedules share. They have no faults.
const calmPlan = `tier sim
nodes 3
calm on
drift 0.01
guard on
fencing on
`

// bankPlan has thirty clients, most of which soon wait for the account that the last one holds.
const bankPlan = calmPlan + `work bank
clients 30
share 4
names 11
ttl 10s
maxttl 10s
patience 4s
duration 5s`

// nestedPlan has five clients that take a set for each one that nests the same two names.
const nestedPlan = calmPlan + `work nested
eager on
share 4
names 2
ttl 2s
maxttl 2s
duration 2s
`

// loopsPlan has sets beside clients that lock single names again and again, for up to 400 ms.
const loopsPlan = calmPlan + `work sets
eager on
clients 9
names 3
ttl 10s
maxttl 10s
patience 1m
duration 1m`

// deadlinesPlan has a call for one name every millisecond, and a round trip of 4.5 ms.
const deadlinesPlan = calmPlan + `work deadlines
clients 121
share 120
names 1
ttl 500ms
maxttl 500ms
patience 90ms
duration 750ms
`

// turns are the schedules in which a free name must soon go to a call that can use it (R14). Each is a plan.
var turns = schedules{
	"long first reservation":     func(w *world) { w.playPlan(bankPlan) },
	"reservations add up":        func(w *world) { w.playPlan(nestedPlan + "clients 36") },
	"reservation without end":    func(w *world) { w.playPlan(nestedPlan + "clients 6") },
	"only short reservations":    func(w *world) { w.playPlan(loopsPlan) },
	"round ends with its caller": func(w *world) { w.playPlan(deadlinesPlan + "cancel on") },
	"deadline ends every turn":   func(w *world) { w.playPlan(deadlinesPlan) },
}

// drawnCalmPlan returns a change that replaces a plan by one that some seed gives, with this work and without faults.
func drawnCalmPlan(work string) func(*fault.Plan) {
	return func(p *fault.Plan) {
		for seed := 1000 * p.Seed; p.Work != work || len(p.Faults) > 0; seed++ {
			*p = sim.Plan(seed)
		}
	}
}

// crowdedNestedPlan has so many sets that their short reservations together are longer than a long one.
func crowdedNestedPlan(p *fault.Plan) {
	drawnCalmPlan(fault.NestedWork)(p)
	p.Clients = 36
}
