package stage

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/workload"
)

// waitingClients is the number of clients in a generated maintenance plan that wait for another client's lock.
const waitingClients = 2

// heldLockNames returns the names of the locks that are held in a maintenance plan, with the long locks last.
func heldLockNames(p fault.Plan) []string { return append(Names(p), LongLockNames(p)...) }

// assignMaintenance gives a client its role in a maintenance plan. The first clients contend for all locks, and each
// further client holds one lock. If there are more such clients than locks, the extra clients wait.
func assignMaintenance(p fault.Plan, client *workload.Client) {
	client.Names = heldLockNames(p)
	if client.Number <= fault.ShortClients {
		return
	}
	name := client.Names[(client.Number-fault.ShortClients-1)%len(client.Names)]
	client.Kind = workload.Keep
	client.Names = []string{name}
	if workload.IsLongLock(name) {
		client.LongTTL = p.LongTTL
	}
}

// Event is a single routine maintenance operation.
type Event struct {
	// Faults lists the faults in order. Their times are relative to the start of the event.
	Faults []fault.Fault
	// Pause is how long the event may block lock acquisition on a lightly loaded machine.
	Pause time.Duration
}

// InTurn returns a copy of f for each of the given nodes. The copies run in sequence, with a delay of gap between the
// end of one fault and the start of the next.
func InTurn(f fault.Fault, nodes []int, gap time.Duration) (faults []fault.Fault) {
	for _, n := range nodes {
		f.Nodes = []int{n}
		faults = append(faults, f)
		f.At += f.For + gap
	}
	return faults
}

// MaintenancePlan builds a maintenance plan from p, whose tier, seed, nodes, names and TTLs must already be set. The
// event starts once all locks are held. The plan runs until the deadline for granting new locks has passed and holders
// have had time to detect any lock lost during the event.
func MaintenancePlan(p fault.Plan, e Event) fault.Plan {
	d := fault.NewDice(p.Seed, 24)
	p.Work = fault.MaintenanceWork
	p.Clients = fault.ShortClients + len(heldLockNames(p)) + waitingClients
	p.MaxTTL = p.TTL
	p.Drift = 0.01
	p.Persist = fault.Pick(d, "everysec", "always")
	p.Guard = true
	p.Fencing = true
	p.MaxPause = e.Pause + busyAllowance(p)/2

	longestTTL := cmp.Or(p.LongTTL, p.TTL)
	start := workload.RenewalInterval(longestTTL) + d.Between(p.TTL/5, p.TTL/2)
	p.Faults = nil
	for _, f := range e.Faults {
		f.At = (start + f.At).Truncate(time.Millisecond)
		f.For = f.For.Truncate(time.Microsecond)
		p.Faults = append(p.Faults, f)
		p.Duration = f.At + f.For + max(p.MaxPause, p.TTL) + p.TTL/2
	}
	return p
}

// RoutineKinds returns the fault kinds that [DrawEvent] uses.
func RoutineKinds() []fault.Kind { return []fault.Kind{fault.KillKeep, fault.Pause} }

// DrawEvent generates a random event for independent masters, using a subset of [RoutineKinds]. Restarts are three
// times as likely as stalls because they have more variants.
func DrawEvent(p fault.Plan, kinds []fault.Kind) Event {
	d := fault.NewDice(p.Seed, 25)
	var events []func(fault.Plan, fault.Dice) Event
	for _, kind := range kinds {
		if kind == fault.Pause {
			events = append(events, stallEvent)
		} else {
			events = append(events, restartEvent, restartEvent, restartEvent)
		}
	}
	return fault.Pick(d, events...)(p, d)
}

// restartEvent generates a rolling restart of one node, a majority or all nodes that does not wait for any quarantine.
// With a TTL of 10 s, each node is down for up to 3 s, and the next node stops 2 to 8 s after the restart.
func restartEvent(p fault.Plan, d fault.Dice) Event {
	nodes := d.Order(p.Nodes)[:fault.Pick(d, 1, p.Nodes/2+1, p.Nodes, p.Nodes)]
	restart := fault.Fault{Kind: fault.KillKeep, For: d.Between(p.TTL/20, p.TTL*3/10)}
	e := Event{Faults: InTurn(restart, nodes, d.Between(p.TTL/5, p.TTL*4/5)), Pause: Settling}

	// The fleet can spare a minority of its nodes. So the pause begins when one more node stops, and ends at the latest
	// when all but a minority have left their quarantine.
	if spare := (p.Nodes - 1) / 2; len(nodes) > spare {
		first := e.Faults[spare]
		last := e.Faults[len(nodes)-1-spare]
		e.Pause += max(0, votesAgainAt(p, last, e.Faults)-first.At).Round(time.Millisecond)
	}
	return e
}

// votesAgainAt returns when a restarted node may vote again, not counting the time of its catch-up.
func votesAgainAt(p fault.Plan, restart fault.Fault, all []fault.Fault) time.Duration {
	quarantineEnd := restart.At + restart.For + p.TTL
	if p.LongTTL == 0 {
		return quarantineEnd
	}
	// A node that is down may have the only copy of a long lock, so the catch-up waits for that node.
	for _, other := range all {
		if back := other.At + other.For; other.At < quarantineEnd+Settling && back > quarantineEnd {
			return back
		}
	}
	return quarantineEnd
}

// stallEvent generates three stalls, each of which suspends one node, a majority or all nodes. With a TTL of 10 s, each
// stall lasts less than a second.
func stallEvent(p fault.Plan, d fault.Dice) Event {
	e := Event{Pause: Settling}
	var at time.Duration
	for range 3 {
		nodes := d.Order(p.Nodes)[:fault.Pick(d, 1, p.Nodes/2+1, p.Nodes)]
		stall := fault.Fault{At: at, For: d.Between(p.TTL/50, p.TTL/10), Kind: fault.Pause, Nodes: fault.Sorted(nodes)}
		e.Faults = append(e.Faults, stall)
		at += stall.For + d.Between(p.TTL/3, p.TTL)
	}
	return e
}
