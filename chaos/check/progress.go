package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// progress is C3 while a run goes on: where a majority of the nodes is well, a name
// that is free, and that somebody wants, is had by somebody within stage.Soon. Who
// that is, is left open.
//
// A node is well again when what a fault has left on it must be gone. After a fault of
// a client, what that may have left anywhere must be. docs/chaos.md lists what is skipped.
func (r run) progress() Result {
	var found findings
	calls := r.of(history.Hold, history.Try, history.Visit)
	// Who wants several names may have any of them in passing, and nobody records that.
	if !r.Progress || !r.hasPlan || slices.ContainsFunc(calls, func(c history.Record) bool { return c.Set > 0 }) {
		return found.into(Result{Name: "progress", Claim: C3, Waived: true})
	}
	calls = slices.DeleteFunc(calls, func(c history.Record) bool {
		return c.Kind == history.Try && stage.TooLong(r.plan, c.Text) // it has no right to the name
	})
	healthy := r.tooLong(outside(r.blocked()))
	for _, ofName := range byName(calls) {
		r.idle(ofName, healthy, &found)
	}
	return found.into(Result{Name: "progress", Claim: C3, Checked: len(calls)})
}

// maxIdle is after how many findings progress stops to look: each takes a pass over the calls of its name.
const maxIdle = 100

// retryPause is within which time a client has to try again, to have wanted a name all the time.
func (r run) retryPause() time.Duration { return stage.Soon(r.plan) / 4 }

// tooLong keeps the stretches that are too long for a name to be free and wanted.
func (r run) tooLong(list []stretch) []stretch {
	allowed := stage.Soon(r.plan) + r.retryPause()
	return slices.DeleteFunc(list, func(s stretch) bool { return s.to-s.from <= allowed })
}

// idle looks for times in which a name was free, and wanted, for too long, while a majority was healthy.
func (r run) idle(calls []history.Record, healthy []stretch, found *findings) {
	pause := r.retryPause()
	var wanted, taken []stretch
	for _, c := range calls {
		s := stretch{c.Call, c.Return}
		if c.Kind != history.Hold && c.Outcome != history.OK {
			s.to += pause
		}
		wanted = append(wanted, s)
		taken = append(taken, r.taken(c))
	}
	for _, free := range covered(append(covered(wanted, 1), outside(taken)...), 2) {
		if len(*found) >= maxIdle {
			return
		}
		for _, s := range r.tooLong(within(healthy, free)) {
			if len(*found) >= maxIdle {
				return
			}
			found.add(Idle, firstCalls(calls, stretch{s.from - pause, s.to}),
				"%s was free from %v to %v, and nobody got it who wanted it, though a majority of the nodes was well: %v are allowed",
				calls[0].Name, s.from, s.to, stage.Soon(r.plan))
		}
	}
}

// firstCalls returns up to three calls that were under way in a stretch.
func firstCalls(calls []history.Record, s stretch) (first []history.Record) {
	for _, c := range calls {
		if c.Call < s.to && c.Return > s.from && len(first) < 3 {
			first = append(first, c)
		}
	}
	return first
}

// taken is when the keys of a call were on the nodes.
func (r run) taken(c history.Record) stretch {
	switch {
	case c.Kind == history.Hold && (c.How == history.Crashed || c.Text != ""): // nobody, or not everybody, was told
		return stretch{c.Return, max(c.End, c.Freed) + r.keyLife + r.minHoldLeft(c)}
	case c.Kind == history.Hold:
		return stretch{c.Return, max(c.End, c.Freed) + r.minHoldLeft(c)}
	case strings.Contains(c.Text, workload.ErrDetached.Error()): // its keys live out their time
		return stretch{c.Call, c.Return + r.keyLife}
	}
	return stretch{}
}

// blocked is when too few nodes were well.
func (r run) blocked() []stretch {
	ills := make([][]stretch, r.plan.Nodes)
	for rec, f := range r.faults {
		ill := stretch{rec.Call, r.wellAgain(rec, f.Kind)}
		for i := range ills {
			if f.Kind.OfClient() || rec.Nodes == nil || slices.Contains(rec.Nodes, i+1) {
				ills[i] = append(ills[i], ill)
			}
		}
	}
	var all []stretch
	for _, ofNode := range ills {
		all = append(all, covered(ofNode, 1)...)
	}
	return covered(all, r.plan.Nodes-r.plan.Nodes/2)
}

// wellAgain is when the nodes that a fault has hit must vote again, and for everybody.
func (r run) wellAgain(rec history.Record, kind fault.Kind) time.Duration {
	// A release that the fault has held up begins its MinHold late.
	at := rec.Return + r.keyLife + stage.LongestMinHold(r.plan) + stage.Settling
	if kind.Late() {
		at += stage.Strays(r.plan, rec.Return-rec.Call)
	}
	switch {
	case kind == fault.Backup: // it leaves nothing
		return rec.Return
	case kind == fault.Jump: // keys and quarantines end when its clock says so
		return never
	case kind.Forgets():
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
