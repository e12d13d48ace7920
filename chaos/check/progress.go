package check

import (
	"cmp"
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
	if !r.Progress || slices.ContainsFunc(calls, func(c history.Record) bool { return c.Set > 0 }) {
		return found.into(Result{Name: "progress", Claim: C3, Waived: true})
	}
	calls = slices.DeleteFunc(calls, func(c history.Record) bool {
		return c.Kind == history.Try && stage.TooLong(r.plan, c.Text) // it has no right to the name
	})
	blocked := r.blocked()
	for _, ofName := range byName(calls) {
		r.idle(ofName, blocked, &found)
	}
	return found.into(Result{Name: "progress", Claim: C3, Checked: len(calls)})
}

// idle looks for times in which a name was free, and wanted, for too long.
func (r run) idle(calls []history.Record, blocked []stretch, found *findings) {
	bound := stage.Soon(r.plan)
	pause := bound / 4 // who tries again within it has wanted the name all the time
	wanted, taken := []stretch(nil), slices.Clone(blocked)
	for _, c := range calls {
		s := stretch{c.Call, c.Return}
		if c.Kind != history.Hold && c.Outcome != history.OK {
			s.to += pause
		}
		wanted, taken = append(wanted, s), append(taken, r.taken(c))
	}
	for _, s := range covered(append(covered(wanted, 1), outside(taken)...), 2) {
		if s.to-s.from <= bound+pause {
			continue
		}
		var first []history.Record
		for _, c := range calls {
			if c.Call < s.to && c.Return+pause > s.from && len(first) < 3 {
				first = append(first, c)
			}
		}
		found.add(Idle, first,
			"%s was free from %v to %v, and nobody got it who wanted it, though a majority of the nodes was well: %v are allowed",
			calls[0].Name, s.from, s.to, bound)
	}
}

// taken is when the keys of a call were on the nodes.
func (r run) taken(c history.Record) stretch {
	switch {
	case c.Kind == history.Hold && (c.How == history.Crashed || c.Text != ""): // nobody, or not everybody, was told
		return stretch{c.Return, max(c.End, c.Freed) + r.keys()}
	case c.Kind == history.Hold:
		return stretch{c.Return, max(c.End, c.Freed)}
	case strings.Contains(c.Text, workload.ErrDetached.Error()): // its keys live out their time
		return stretch{c.Call, c.Return + r.keys()}
	}
	return stretch{}
}

// keys is how long a key lives at most that nobody renews.
func (r run) keys() time.Duration { return r.plan.Longest() * 11 / 10 }

// blocked is when too few nodes were well.
func (r run) blocked() []stretch {
	ills := make([][]stretch, r.plan.Nodes)
	for rec, f := range r.faults {
		for i := range ills {
			if f.Kind.OfClient() || rec.Nodes == nil || slices.Contains(rec.Nodes, i+1) {
				ills[i] = append(ills[i], stretch{rec.Call, r.wellAgain(rec, f.Kind)})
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
	at := rec.Return + r.keys() + stage.Settling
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

// stretch is a half-open interval of time.
type stretch struct{ from, to time.Duration }

const never time.Duration = 1 << 62

// covered are the times at which at least so many of the stretches lie, in their order.
// Nothing lies between two that touch.
func covered(list []stretch, least int) (times []stretch) {
	type edge struct {
		at   time.Duration
		step int
	}
	edges := make([]edge, 0, 2*len(list))
	for _, s := range list {
		if s.from < s.to {
			edges = append(edges, edge{s.from, 1}, edge{s.to, -1})
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return cmp.Or(cmp.Compare(a.at, b.at), b.step-a.step) })
	n := 0
	for _, e := range edges {
		if n += e.step; n == least && e.step > 0 {
			times = append(times, stretch{e.at, never})
		} else if n == least-1 && e.step < 0 {
			times[len(times)-1].to = e.at
		}
	}
	return times
}

// outside are the times at which none of the stretches lies.
func outside(list []stretch) (times []stretch) {
	from := time.Duration(0)
	for _, s := range covered(list, 1) {
		times, from = append(times, stretch{from, s.from}), s.to
	}
	return append(times, stretch{from, never})
}
