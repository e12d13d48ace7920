package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// judgeNames is the part of progress that any lock has to keep: where a majority of the nodes is
// well, a name that is free, and that somebody wants, is had by somebody within stage.Soon. Who
// that is, is left open. A fault of any client counts as one of all nodes.
func (r run) judgeNames(calls []history.Record) (found findings) {
	ills := r.waitsForSilentNodes()
	for rec, f := range r.faults {
		nodes := rec.Nodes
		if f.Kind.OfClient() {
			nodes = nil
		}
		ills.add(nodes, stretch{rec.Call, r.wellAgain(rec, f.Kind)})
	}
	healthy := r.tooLong(ills.majority())
	for _, ofName := range byName(calls) {
		r.idle(ofName, healthy, &found)
	}
	return found
}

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
		if len(*found) >= maxFindings {
			return
		}
		for _, s := range r.tooLong(within(healthy, free)) {
			if len(*found) >= maxFindings {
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
