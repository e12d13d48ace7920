package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Timeline is a window of one history, which is drawn.
type Timeline struct {
	Title   string `json:"title"` // whose history: the tier and the seed
	Why     string `json:"why"`   // this window, as Worst says it
	History string `json:"history,omitempty"`
	Replay  string `json:"replay,omitempty"` // command
	Window
	Marks []Mark `json:"marks,omitempty"`

	Plan    fault.Plan       `json:"-"`
	Records []history.Record `json:"-"`
}

// Window is a part of a history, in the time of its records.
type Window struct {
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
}

// Mark is what a checker found at a time, and for a Name if it has one.
type Mark struct {
	Name string        `json:"name,omitempty"`
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
	Text string        `json:"text"`
}

// Worst chooses the window of a history that is worth a look, and says why:
// around the first of the marks or of two holds at once, whichever comes first,
// else where most faults meet.
func Worst(records []history.Record, marks []Mark, width time.Duration) (Window, string) {
	end := time.Duration(0)
	var starts []time.Duration
	for _, r := range records {
		end = max(end, r.Call, r.Return, r.End)
		if r.Kind == history.Fault {
			starts = append(starts, r.Call)
		}
	}
	fit := func(from time.Duration) Window {
		from = max(0, min(from, end-width)).Truncate(width / 1000)
		return Window{from, from + width}
	}
	if bad := slices.Concat(marks, overlaps(records)); len(bad) > 0 {
		first := slices.MinFunc(bad, func(a, b Mark) int { return cmp.Compare(a.From, b.From) })
		return fit(first.From - width/2), "around the first violation: " + first.Text
	}
	if len(starts) == 0 {
		return fit(0), "from the beginning: there was no fault"
	}
	slices.Sort(starts)
	best, most := 0, 0
	for i, from := range starts {
		if n, _ := slices.BinarySearch(starts[i:], from+width*9/10); n > most {
			best, most = i, n
		}
	}
	return fit(starts[best] - width/20), fmt.Sprintf("where the most faults meet: %d", most)
}

// overlaps are the times at which two clients believed in one name that they may
// not share. (Too many permits are not among them: a checker counts those.)
func overlaps(records []history.Record) (found []Mark) {
	for _, crowd := range history.Crowds(records) {
		if first, then := crowd.Other, crowd.Hold; then.Mode != history.Permit {
			to := min(history.End(first), history.End(then))
			found = append(found, Mark{then.Name, then.Return, to, fmt.Sprintf("client %d and client %d both believed in %s for %s",
				first.Client, then.Client, then.Name, span(to-then.Return))})
		}
	}
	return found
}

// shown says whether a record has a part in the window.
func (w Window) shown(r history.Record) bool {
	drawn := slices.Contains([]history.Kind{history.Hold, history.Try, history.Read, history.Write, history.Fault}, r.Kind)
	return drawn && r.Call <= w.To && max(r.Call, r.Return, r.End) >= w.From
}

// narrow makes the window smaller until at most limit records are drawn in it,
// around its first mark, or else its middle.
func (t Timeline) narrow(limit int) Window {
	w := t.Window
	focus := (w.From + w.To) / 2
	if i := slices.IndexFunc(t.Marks, func(m Mark) bool { return m.From >= w.From && m.From <= w.To }); i >= 0 {
		focus = t.Marks[i].From
	}
	for in := those(t.Records, w.shown); len(in) > limit && w.To-w.From >= time.Microsecond; in = those(in, w.shown) {
		w.From, w.To = focus-(focus-w.From)*4/5, focus+(w.To-focus)*4/5
	}
	return w
}
