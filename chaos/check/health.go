package check

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
)

// outages has for each node the times at which a caller cannot count on its vote.
type outages [][]stretch

// add notes an outage of some nodes, counted from 1, or of all if none is listed.
func (o outages) add(nodes []int, s stretch) {
	for i := range o {
		if nodes == nil || slices.Contains(nodes, i+1) {
			o[i] = append(o[i], s)
		}
	}
}

// majority returns the times at which more than half of the nodes have no outage.
func (o outages) majority() []stretch { return outside(o.ofAtLeast(len(o) - len(o)/2)) }

// ofAtLeast returns the times at which so many nodes or more have an outage.
func (o outages) ofAtLeast(nodes int) []stretch {
	var all []stretch
	for _, ofNode := range o {
		all = append(all, covered(ofNode, 1)...)
	}
	return covered(all, nodes)
}

// health says when a client can count on a majority of the nodes.
//
// A fault of a node takes that node from everybody. A fault of a client takes nodes from the
// clients of its process. It takes them from the others only for as long as keys and places may
// live that the process has left there, so a long partition excuses nobody else in its middle.
type health struct {
	share    int               // clients in one process
	calm     []stretch         // when no fault has any effect
	others   []stretch         // when a process without faults of its own has a majority
	affected map[int][]stretch // the same for each process with faults of its own
	absent   map[int][]stretch // when each process surely has no majority, and all that it has left on the nodes is gone

	// noClientFault has the times at which no fault of a client has any effect.
	noClientFault []stretch
}

// whilePresent returns the parts of a time in which the calls of a client may be in the way of others.
func (h health) whilePresent(client int, s stretch) []stretch {
	absent := h.absent[h.process(client)]
	if absent == nil {
		return []stretch{s}
	}
	return within(outside(absent), s)
}

// majority returns the times at which a client can count on a majority.
func (h health) majority(client int) []stretch {
	if own, ok := h.affected[h.process(client)]; ok {
		return own
	}
	return h.others
}

func (h health) process(client int) int { return (client - 1) / h.share }

// health works that out from the faults of the history.
func (r run) health(t timing, work *budget) health {
	h := health{share: max(1, r.plan.Share), affected: make(map[int][]stretch), absent: make(map[int][]stretch)}
	common := r.waitsForSilentNodes()
	ofProcess := make(map[int][]history.Record)
	disturbed := slices.Concat(common...)
	var clientFaults []stretch
	for rec, f := range r.faults {
		whole := stretch{rec.Call, r.wellAgain(rec, f.Kind)}
		disturbed = append(disturbed, whole)
		if f.Client == 0 {
			common.add(rec.Nodes, whole)
			continue
		}
		clientFaults = append(clientFaults, whole)
		litter := r.litter(rec, f.Kind, t)
		losesMajority := rec.Nodes == nil || 2*len(rec.Nodes) >= r.plan.Nodes
		if f.Kind == fault.Part && losesMajority && litter[0].to < rec.Return {
			process := h.process(f.Client)
			h.absent[process] = append(h.absent[process], stretch{litter[0].to, rec.Return})
		}
		if f.Kind == fault.KillClient && work.spend(len(r.records)) {
			litter = append(litter, stretch{r.lastRecorded(h, rec), rec.Call})
		}
		for _, s := range litter {
			common.add(rec.Nodes, s)
			disturbed = append(disturbed, s)
		}
		own := rec
		own.Return = whole.to
		ofProcess[h.process(f.Client)] = append(ofProcess[h.process(f.Client)], own)
	}
	h.calm = outside(disturbed)
	h.noClientFault = outside(clientFaults)
	h.others = common.majority()
	for process, faults := range ofProcess {
		if !work.spend(len(common) * len(disturbed)) {
			break
		}
		own := make(outages, len(common))
		for i := range own {
			own[i] = slices.Clone(common[i])
		}
		for _, rec := range faults {
			own.add(rec.Nodes, stretch{rec.Call, rec.Return})
		}
		h.affected[process] = own.majority()
	}
	return h
}

// lastRecorded returns until when the history has all calls of a process that was killed. Those
// that were under way are in no record, and others may rightly have waited behind them.
func (r run) lastRecorded(h health, kill history.Record) time.Duration {
	busy := make(map[int]time.Duration) // until when each client of the process is known to have made no further call
	for i := range r.records {
		rec := &r.records[i]
		isCall := rec.Kind == history.Hold || rec.Kind == history.Try
		if isCall && rec.Return <= kill.Call && h.process(rec.Client) == h.process(kill.Client) {
			busy[rec.Client] = max(busy[rec.Client], rec.Return, rec.End)
		}
	}
	last := kill.Call
	first := h.process(kill.Client)*h.share + 1
	for client := first; client < first+h.share && client <= r.plan.Clients && last > 0; client++ {
		last = min(last, busy[client])
	}
	return last
}

// litter returns when the fault of a client may leave keys of that client in the way of others.
func (r run) litter(rec history.Record, kind fault.Kind, t timing) []stretch {
	// Its place lapses within four heartbeats, and until then it may be handed the lock.
	life := 4*t.heartbeat + r.keyLife + stage.LongestMinHold(r.plan)
	if r.plan.MayUse(fault.PermitsFeature) {
		life += permitExpiry
	}
	if kind == fault.PartOut { // The nodes go on granting what it asks for.
		return []stretch{{rec.Call, rec.Return + life}}
	}
	end := rec.Return + life // What the fault has held up arrives afterwards.
	if kind.Late() {
		end += stage.Strays(r.plan, rec.Return-rec.Call)
	}
	return []stretch{{rec.Call, rec.Call + life}, {rec.Return, end}}
}

// wellAgain is when the nodes that a fault has hit must vote again, and for everybody.
func (r run) wellAgain(rec history.Record, kind fault.Kind) time.Duration {
	// A release that the fault has held up begins its MinHold late.
	at := rec.Return + r.keyLife + stage.LongestMinHold(r.plan) + stage.Settling
	if kind.Late() {
		at += stage.Strays(r.plan, rec.Return-rec.Call)
	}
	switch {
	case kind == fault.Backup && !r.plan.Forgets(kind): // it leaves nothing
		return rec.Return
	case kind == fault.Jump: // keys and quarantines end when its clock says so
		return never
	case r.plan.Forgets(kind):
		if from, to := stage.Rest(r.plan); r.plan.Work == "once" && rec.Return > from && rec.Call < to {
			at += max(0, to-rec.Return) // nobody is there to notice: its quarantine begins with the next client
		}
		at += stage.Voting(r.plan)
	}
	return at
}

// faults yields the faults that were injected, with their records.
func (r run) faults(yield func(history.Record, fault.Fault) bool) {
	for _, rec := range r.of(history.Fault) {
		if f, err := fault.Parse(rec.Text); err == nil && !yield(rec, f) {
			return
		}
	}
}
