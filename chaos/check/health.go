package check

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
)

// outages lists, for each node, the intervals in which a caller cannot rely on its vote.
type outages [][]interval

// add records an outage of the given nodes, which are counted from 1. A nil list means all nodes.
func (o outages) add(nodes []int, s interval) {
	for i := range o {
		if nodes == nil || slices.Contains(nodes, i+1) {
			o[i] = append(o[i], s)
		}
	}
}

// majority returns the times at which more than half of the nodes have no outage.
func (o outages) majority() []interval { return outside(o.ofAtLeast(len(o) - len(o)/2)) }

// majorityAmong returns the times at which the given nodes alone provide a majority. A nil list means all nodes.
func (o outages) majorityAmong(nodes []int) []interval {
	restricted := slices.Clone(o)
	for i := range restricted {
		if nodes != nil && !slices.Contains(nodes, i+1) {
			restricted[i] = []interval{{0, never}}
		}
	}
	return restricted.majority()
}

// ofAtLeast returns the times at which at least the given number of nodes have an outage.
func (o outages) ofAtLeast(nodes int) []interval {
	var all []interval
	for _, ofNode := range o {
		all = append(all, covered(ofNode, 1)...)
	}
	return covered(all, nodes)
}

// health records when each client can rely on a majority of the nodes.
//
// A fault of a node makes that node unavailable to all clients. A fault of a client makes nodes unavailable to the
// clients of the same process. It affects other processes only while the keys and queue entries that the faulty process
// left on those nodes may live. So the middle of a long partition excuses no delay in another process.
type health struct {
	// clientsPerProcess is the number of clients that share one Locker.
	clientsPerProcess int
	// faultFree lists the intervals in which no fault has any effect.
	faultFree []interval
	// commonMajority lists the times when a process without faults of its own has a majority.
	commonMajority []interval
	// majorityByProcess has the times with a majority for each process that has faults of its own.
	majorityByProcess map[int][]interval
	// absent has, for each process, the times at which it cannot block other clients. The nodes that it cannot reach form
	// a healthy majority, and its keys there have expired.
	absent map[int][]interval

	// noClientFault lists the times when no fault of a client has any effect.
	noClientFault []interval
	// slowOpening lists the times when a node is slow, or may have to copy long locks.
	slowOpening []interval
}

// whilePresent returns the parts of s in which the calls of a client may block other calls.
func (h health) whilePresent(client int, s interval) []interval {
	absent := h.absent[h.process(client)]
	if absent == nil {
		return []interval{s}
	}
	return within(outside(absent), s)
}

// majority returns the times at which a client can count on a majority.
func (h health) majority(client int) []interval {
	if own, ok := h.majorityByProcess[h.process(client)]; ok {
		return own
	}
	return h.commonMajority
}

func (h health) process(client int) int { return (client - 1) / h.clientsPerProcess }

// health computes from the faults of the history when each client can count on a majority.
func (r run) health(t timing, work *budget) health {
	h := health{clientsPerProcess: max(1, r.plan.Share), majorityByProcess: make(map[int][]interval), absent: make(map[int][]interval)}
	common := r.blockedCatchUps()
	ofProcess := make(map[int][]history.Record)
	disturbed := slices.Concat(common...)
	var clientFaults []interval
	var partitions []history.Record
	// ofAnyClient has the outages of each node that any client with a majority may see.
	ofAnyClient := make(outages, len(common))
	for rec, f := range r.faults {
		whole := interval{rec.Call, r.recoveredBy(rec, f.Kind)}
		disturbed = append(disturbed, whole)
		if f.Kind == fault.Slow || r.plan.LongTTL > 0 && r.plan.Forgets(f.Kind) {
			h.slowOpening = append(h.slowOpening, whole)
		}
		if f.Client == 0 {
			common.add(rec.Nodes, whole)
			continue
		}
		clientFaults = append(clientFaults, whole)
		strayKeys := r.strayKeyTimes(rec, f.Kind, t)
		losesMajority := rec.Nodes == nil || 2*len(rec.Nodes) >= r.plan.Nodes
		if !losesMajority {
			ofAnyClient.add(rec.Nodes, whole)
		} else if f.Kind == fault.Part && strayKeys[0].to < rec.Return {
			partition := rec
			partition.Client = f.Client
			partition.Call = strayKeys[0].to
			partitions = append(partitions, partition)
		}
		if f.Kind == fault.KillClient && work.spend(len(r.records)) {
			strayKeys = append(strayKeys, interval{r.lastRecorded(h, rec), rec.Call})
		}
		for _, s := range strayKeys {
			common.add(rec.Nodes, s)
			disturbed = append(disturbed, s)
		}
		own := rec
		own.Return = whole.to
		ofProcess[h.process(f.Client)] = append(ofProcess[h.process(f.Client)], own)
	}
	h.faultFree = outside(disturbed)
	h.noClientFault = outside(clientFaults)
	h.slowOpening = covered(h.slowOpening, 1)
	h.commonMajority = common.majority()
	stepsEach := len(common) * len(disturbed)
	h.addAbsences(partitions, common, ofAnyClient, work, stepsEach)
	h.addOwnMajorities(ofProcess, common, work, stepsEach)
	return h
}

// addAbsences records when each partitioned process cannot block other clients.
func (h health) addAbsences(partitions []history.Record, common, ofAnyClient outages, work *budget, stepsEach int) {
	for i := range ofAnyClient {
		ofAnyClient[i] = append(ofAnyClient[i], common[i]...)
	}
	for _, partition := range partitions {
		if !work.spend(stepsEach) {
			break
		}
		// The process keeps setting keys on the nodes that it reaches, and holds them until its stall timeout (R7).
		undisturbed := ofAnyClient.majorityAmong(partition.Nodes)
		process := h.process(partition.Client)
		h.absent[process] = append(h.absent[process], within(undisturbed, interval{partition.Call, partition.Return})...)
	}
}

// addOwnMajorities records when each process that has faults of its own can count on a majority.
func (h health) addOwnMajorities(ofProcess map[int][]history.Record, common outages, work *budget, stepsEach int) {
	for process, faults := range ofProcess {
		if !work.spend(stepsEach) {
			break
		}
		own := make(outages, len(common))
		for i := range own {
			own[i] = slices.Clone(common[i])
		}
		for _, rec := range faults {
			own.add(rec.Nodes, interval{rec.Call, rec.Return})
		}
		h.majorityByProcess[process] = own.majority()
	}
}

// lastRecorded returns the time up to which the history contains all calls of a killed process. Calls that were in
// progress at the kill have no record, and other calls may legitimately have waited for them.
func (r run) lastRecorded(h health, kill history.Record) time.Duration {
	// busy has, for each client of the process, the end of its last recorded call or hold.
	busy := make(map[int]time.Duration)
	for i := range r.records {
		rec := &r.records[i]
		isCall := rec.Kind == history.Hold || rec.Kind == history.Try
		if isCall && rec.Return <= kill.Call && h.process(rec.Client) == h.process(kill.Client) {
			busy[rec.Client] = max(busy[rec.Client], rec.Return, rec.End)
		}
	}
	last := kill.Call
	first := h.process(kill.Client)*h.clientsPerProcess + 1
	for client := first; client < first+h.clientsPerProcess && client <= r.plan.Clients && last > 0; client++ {
		last = min(last, busy[client])
	}
	return last
}

// strayKeyTimes returns the times at which keys that a faulty client has left on the nodes may block other clients.
func (r run) strayKeyTimes(rec history.Record, kind fault.Kind, t timing) []interval {
	// The client's queue entry expires within four heartbeats. Until then the lock may be handed to that client.
	life := 4*t.heartbeat + r.keyLife + stage.LongestMinHold(r.plan)
	if r.plan.MayUse(fault.PermitsFeature) {
		life += permitExpiry
	}
	if kind == fault.PartOut {
		// Only replies are lost, so the nodes keep granting the client's requests throughout the fault.
		return []interval{{rec.Call, rec.Return + life}}
	}
	// Requests that the fault has delayed arrive after it is healed.
	end := rec.Return + life
	if kind.Late() {
		end += stage.Strays(r.plan, rec.Return-rec.Call)
	}
	return []interval{{rec.Call, rec.Call + life}, {rec.Return, end}}
}

// recoveredBy returns the time by which the nodes that a fault has hit must vote again for all clients.
func (r run) recoveredBy(rec history.Record, kind fault.Kind) time.Duration {
	// If the fault delays a release, the MinHold of that release starts late.
	at := rec.Return + r.keyLife + stage.LongestMinHold(r.plan) + stage.Settling
	if kind.Late() {
		at += stage.Strays(r.plan, rec.Return-rec.Call)
	}
	switch {
	case kind == fault.Backup && !r.plan.Forgets(kind):
		// Such a backup has no lasting effect.
		return rec.Return
	case kind == fault.Pause && r.hasOnlyShortStalls():
		// No request times out during a short stall, so no key has to expire.
		return at - r.keyLife
	case kind == fault.Jump:
		// Keys and quarantines end by the node's clock, so no bound holds once that clock has jumped.
		return never
	case r.plan.Forgets(kind):
		if from, to := stage.Rest(r.plan); r.plan.Work == "once" && rec.Return > from && rec.Call < to {
			// No client runs during the plan's Rest, so the node's quarantine begins only with the next client.
			at += max(0, to-rec.Return)
		}
		at += stage.Voting(r.plan)
	}
	return at
}

// faults yields the faults that were injected, with their records.
func (r run) faults(yield func(history.Record, fault.Fault) bool) {
	for _, rec := range r.recordsOf(history.Fault) {
		if f, err := fault.Parse(rec.Text); err == nil && !yield(rec, f) {
			return
		}
	}
}
