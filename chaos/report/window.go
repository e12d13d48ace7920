package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Timeline is an excerpt of a history that the HTML report displays as a chart.
type Timeline struct {
	// Title identifies the history by its tier and seed.
	Title string `json:"title"`
	// Why is the reason for choosing this window.
	Why     string `json:"why"`
	History string `json:"history,omitempty"`
	// Replay is the command that replays the run.
	Replay string `json:"replay,omitempty"`
	Window
	Marks []Mark `json:"marks,omitempty"`

	Plan    fault.Plan       `json:"-"`
	Records []history.Record `json:"-"`
}

// Window is an interval of a history, measured from the start of the run.
type Window struct {
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
}

// Mark locates a finding on a timeline. Name is empty if the finding does not concern a specific lock.
type Mark struct {
	Name string        `json:"name,omitempty"`
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
	Text string        `json:"text"`
	// Kind is the Kind of the finding. It may be empty.
	Kind string `json:"kind,omitempty"`
}

// Worst selects the most relevant window of a history and returns it with the reason for the selection. The window
// surrounds the earliest mark or double grant. If there is neither, Worst selects the window in which the most faults
// start.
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
		// Without a mark, the checkers have accepted the overlap, so it must not be called a violation.
		what := ifElse(len(marks) > 0, "violation", "double grant")
		return fit(first.From - width/2), "around the first " + what + ": " + first.Text
	}
	if len(starts) == 0 {
		return fit(0), "at the start of the run (no faults were injected)"
	}
	slices.Sort(starts)
	best, most := 0, 0
	for i, from := range starts {
		if n, _ := slices.BinarySearch(starts[i:], from+width*9/10); n > most {
			best, most = i, n
		}
	}
	return fit(starts[best] - width/20), fmt.Sprintf("the interval with the most faults (%d)", most)
}

// overlaps returns the times at which two clients had conflicting holds of one lock. It leaves semaphores with too many
// holders to the checkers.
func overlaps(records []history.Record) (found []Mark) {
	for _, crowd := range history.Crowds(records) {
		if first, then := crowd.Other, crowd.Hold; then.Mode != history.Permit {
			to := min(history.End(first), history.End(then))
			text := fmt.Sprintf("client %d and client %d both held lock %s for %s", first.Client, then.Client, then.Name, formatDuration(to-then.Return))
			found = append(found, Mark{Name: then.Name, From: then.Return, To: to, Text: text})
		}
	}
	return found
}

// shows reports whether a record is of a kind that is drawn and lies at least partly in the window.
func (w Window) shows(r history.Record) bool {
	drawn := slices.Contains([]history.Kind{history.Hold, history.Try, history.Read, history.Write, history.Fault}, r.Kind)
	return drawn && r.Call <= w.To && max(r.Call, r.Return, r.End) >= w.From
}

// narrow shrinks the window until it shows at most limit records. It shrinks towards the first mark in the window, or
// towards the middle if there is no mark.
func (t Timeline) narrow(limit int) Window {
	w := t.Window
	focus := (w.From + w.To) / 2
	if i := slices.IndexFunc(t.Marks, func(m Mark) bool { return m.From >= w.From && m.From <= w.To }); i >= 0 {
		focus = min(t.focusOf(t.Marks[i]), w.To)
	}
	for in := filter(t.Records, w.shows); len(in) > limit && w.To-w.From >= time.Microsecond; in = filter(in, w.shows) {
		w.From, w.To = focus-(focus-w.From)*4/5, focus+(w.To-focus)*4/5
	}
	return w
}

// focusOf returns the moment of a mark that must stay visible. The mark of a double grant begins with the call of the
// first holder, which may be long before the overlap.
func (t Timeline) focusOf(m Mark) time.Duration {
	for _, overlap := range overlaps(t.Records) {
		if overlap.Name == m.Name && overlap.From >= m.From && overlap.From <= m.To {
			return overlap.From
		}
	}
	return m.From
}
