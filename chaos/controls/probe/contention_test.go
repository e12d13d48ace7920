package probe

import "fmt"

// faultFreePlan has the lines that all plans of these schedules share. They have no faults.
const faultFreePlan = `tier sim
nodes 3
calm on
drift 0.01
guard on
fencing on
`

// bankPlan has transfers that keep running into the account that the last client holds.
const bankPlan = faultFreePlan + `work bank
clients 12
share 4
names 11
ttl 10s
maxttl 10s
patience 1s
duration 6s`

// nestedPlan has five clients that acquire two locks as a multi-lock for each client that acquires them in sequence.
const nestedPlan = faultFreePlan + `work nested
eager on
share 4
names 2
ttl 2s
maxttl 2s
duration 2s
`

// loopsPlan has a multi-lock that competes with seven clients. They hold its locks individually, for up to TTL/25.
const loopsPlan = faultFreePlan + `work loops
eager on
clients 8
names 3
patience 1h
`

// deadlinesPlan has a call for all its names every millisecond, and a round trip of 4.5 ms. The calls are Fair, because
// others would be demoted long before their deadlines.
const deadlinesPlan = faultFreePlan + `work deadlines
features fair
clients 121
ttl 500ms
maxttl 500ms
patience 90ms
duration 750ms
`

// contentionSchedules check that a free lock is promptly granted to a call that can use it (R14). Each is a plan.
var contentionSchedules = schedules{
	"long first reservation":   func(f *fixture) { f.runPlanWithSeeds(bankPlan) },
	"reservations add up":      func(f *fixture) { f.runPlanWithSeeds(nestedPlan + "clients 36") },
	"reservation without end":  func(f *fixture) { f.runPlanWithSeeds(nestedPlan + "clients 6") },
	"only short reservations":  func(f *fixture) { f.runPlanWithSeeds(loopsPlan + "ttl 8s\nmaxttl 8s\nduration 8s") },
	"reservations never grow":  func(f *fixture) { f.runPlanWithSeeds(loopsPlan + "ttl 200s\nmaxttl 200s\nduration 200s") },
	"deadline ends every turn": func(f *fixture) { f.runPlanWithSeeds(deadlinesPlan + "names 1\nshare 120") },
	"overload of one Locker":   func(f *fixture) { f.runPlanWithSeeds(deadlinesPlan + "names 2\nshare 6") },
}

// runPlanWithSeeds runs a plan with a few seeds, until one reveals a violation. A single seed would not be reliable,
// because its result depends on the timing of every request, which changes with the library.
func (f *fixture) runPlanWithSeeds(text string) {
	for seed := 0; seed < 5 && len(f.planViolations) == 0; seed++ {
		f.runPlan(fmt.Sprintf("seed %d\n%s", seed, text))
	}
}
