package probe

import "fmt"

// calmPlan has the lines that all plans of these schedules share. They have no faults.
const calmPlan = `tier sim
nodes 3
calm on
drift 0.01
guard on
fencing on
`

// bankPlan has transfers that keep running into the account that the last client holds.
const bankPlan = calmPlan + `work bank
clients 12
share 4
names 11
ttl 10s
maxttl 10s
patience 1s
duration 6s`

// nestedPlan has five clients that take two names as a set for each client that takes them one after the other.
const nestedPlan = calmPlan + `work nested
eager on
share 4
names 2
ttl 2s
maxttl 2s
duration 2s
`

// loopsPlan has a set beside seven clients that lock its names singly, for up to a twenty-fifth of the TTL.
const loopsPlan = calmPlan + `work loops
eager on
clients 8
names 3
patience 1h
`

// deadlinesPlan has a call for all its names every millisecond, and a round trip of 4.5 ms.
const deadlinesPlan = calmPlan + `work deadlines
clients 121
ttl 500ms
maxttl 500ms
patience 90ms
duration 750ms
`

// turns are the schedules in which a free name must soon go to a call that can use it (R14). Each is a plan.
var turns = schedules{
	"long first reservation":   func(w *world) { w.playSeeds(bankPlan) },
	"reservations add up":      func(w *world) { w.playSeeds(nestedPlan + "clients 36") },
	"reservation without end":  func(w *world) { w.playSeeds(nestedPlan + "clients 6") },
	"only short reservations":  func(w *world) { w.playSeeds(loopsPlan + "ttl 8s\nmaxttl 8s\nduration 8s") },
	"reservations never grow":  func(w *world) { w.playSeeds(loopsPlan + "ttl 200s\nmaxttl 200s\nduration 200s") },
	"deadline ends every turn": func(w *world) { w.playSeeds(deadlinesPlan + "names 1\nshare 120") },
	"overload of one Locker":   func(w *world) { w.playSeeds(deadlinesPlan + "names 2\nshare 6") },
}

// playSeeds plays a plan with a few seeds, until one reveals a violation. A single seed would not be reliable, because
// its result depends on the timing of every request, which changes with the library.
func (w *world) playSeeds(text string) {
	for seed := 0; seed < 5 && len(w.foundInPlan) == 0; seed++ {
		w.playPlan(fmt.Sprintf("seed %d\n%s", seed, text))
	}
}
