package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/redlock/chaos/history"
)

// drawRecords draws the holds, failed calls and store accesses of the clients, and fills the table of the timeline.
func (d *drawing) drawRecords() {
	common := d.commonDigits()
	// latest maps the Y of each row to the index of its last hold.
	latest := map[float64]int{}
	for i, r := range d.Records {
		if !d.shows(r) {
			continue
		}
		who, y := "client "+strconv.Itoa(r.Client), d.rowY[rowKey{r.Name, r.Client}]
		switch r.Kind {
		case history.Hold:
			h := d.hold(i, r, y)
			if token := shorten(r.Token, common); width(token)+4 <= h.W {
				h.Label = token
			}
			// The tail of the previous hold is cut off where the same client calls again.
			if last, ok := latest[h.Y]; ok && d.Holds[last].TailX+d.Holds[last].TailW > h.CallX {
				d.Holds[last].TailW = max(0, h.CallX-d.Holds[last].TailX)
			}
			latest[h.Y] = len(d.Holds)
			d.Holds = append(d.Holds, h)
			from, to := r.Believed()
			d.Rows = append(d.Rows, row{from, to, who, fmt.Sprintf("held lock %s, token %d%s, %s", r.Name, r.Token, minHold(r), r.How)})
		case history.Try:
			title := fmt.Sprintf("%s failed to acquire lock %s, %s: %s", who, r.Name, formatInterval(r.Call, r.Return), r.Text)
			d.Tries = append(d.Tries, d.spanning(r.Call, r.Return, 1, box{Class: string(r.Outcome), Title: title, Y: y + rowH/2}))
		case history.Read, history.Write:
			u := d.accessBox(r, y)
			d.Uses = append(d.Uses, u)
			if r.Outcome != history.OK {
				d.Rows = append(d.Rows, row{r.Call, r.Return, who, u.Title})
			}
		case history.Fault:
			d.Rows = append(d.Rows, row{r.Call, r.Return, faultTargets(r), r.Text})
		}
	}
	slices.SortStableFunc(d.Rows, func(a, b row) int { return cmp.Compare(a.At, b.At) })
}

// minHold returns a clause that names the MinHold of a hold, or "" if the hold has none.
func minHold(r history.Record) string {
	return ifElse(r.MinHold > 0, ", MinHold "+formatDuration(r.MinHold), "")
}

// faultTargets names the clients or nodes that a fault has affected.
func faultTargets(r history.Record) string {
	nodes := "node " + strings.NewReplacer("[", "", "]", "", " ", ", ").Replace(fmt.Sprint(r.Nodes))
	return ifElse(r.Client > 0, "client "+strconv.Itoa(r.Client), ifElse(len(r.Nodes) == 0, "all clients", nodes))
}

func (d *drawing) hold(i int, r history.Record, y float64) hold {
	from, to := r.Believed()
	h := hold{Record: i, Client: r.Client, How: r.How, CallX: d.x(r.Call)}
	// A hold has no visible bar if it had expired when it was granted, or if it ended before the window.
	visible := from < to && to >= d.From
	h.box = d.spanning(from, max(from, to), ifElse(visible, 1.5, 0), box{Class: colour(r.Client), Y: y + (rowH-barH)/2})
	h.HowX = h.X + h.W
	if r.Until > max(to, d.From) && from < d.To {
		tail := d.spanning(max(from, to), r.Until, 0, box{})
		h.TailX, h.TailW = tail.X, tail.W
	}
	h.Title = fmt.Sprintf("client %d held lock %s, token %d%s. Requested at %s; held from %s; valid until %s; %s at %s",
		r.Client, r.Name, r.Token, minHold(r), formatTime(r.Call), formatInterval(from, to), formatTime(r.Until), cmp.Or(r.How, "ended"), formatTime(r.End))
	if from >= to {
		h.Title = fmt.Sprintf("client %d acquired lock %s, token %d, but had no time to use it: the call returned at %s, valid until %s",
			r.Client, r.Name, r.Token, formatTime(r.Return), formatTime(r.Until))
	}
	h.Title += ifElse(r.Text != "", "; "+r.Text, "")
	return h
}

func (d *drawing) accessBox(r history.Record, y float64) box {
	u := box{Class: string(r.Kind), X: d.x(r.Call), Y: y + rowH/2}
	did := fmt.Sprint(ifElse(r.Kind == history.Write, "wrote ", "read "), r.Value)
	switch r.Outcome {
	case history.Fail:
		u.Class, did = "refused", fmt.Sprintf("%s rejected as stale", r.Kind)
	case history.Unknown:
		u.Class, did = "unanswered", fmt.Sprintf("%s received no response", r.Kind)
	}
	u.Title = fmt.Sprintf("client %d, %s: %s, token %d, %s", r.Client, r.Name, did, r.Token, formatInterval(r.Call, r.Return))
	return u
}

// markBoxes returns a box for each mark in the window. A box covers the rows of the mark's name, or of all names if
// that name has no lane.
func (d *drawing) markBoxes(marks []Mark) (boxes []box) {
	for _, m := range filter(marks, func(m Mark) bool { return m.From <= d.To && m.To >= d.From }) {
		top, bottom := d.HoldsY, d.H-axis
		for _, p := range d.rowKeys {
			if p.name == m.Name {
				top, bottom = d.rowY[rowKey{p.name, 0}], d.rowY[p]+rowH
			}
		}
		b := d.spanning(m.From, m.To, 2, box{Title: m.Text + ", " + formatInterval(m.From, m.To), More: roundTimes(m.Text), Y: top, H: bottom - top})
		boxes = append(boxes, b)
	}
	return boxes
}

// labelDoubles labels the intervals with two holders where there is room: to the right of an interval, or to its left
// at the edge of the drawing. Intervals that are close together therefore share a label.
func (d *drawing) labelDoubles() {
	const text, gap = "two holders", 4
	// These labels are bold and larger than others.
	textW := 1.25 * width(text)
	occupied := slices.Clone(d.Doubles)
	for i := range d.Doubles {
		b := &d.Doubles[i]
		label := box{X: b.X + b.W + gap, Y: b.Y, W: textW}
		if label.X+label.W > d.W {
			label.X = math.Round(b.X - gap - textW)
		}
		if label.X < 0 || slices.ContainsFunc(occupied, label.collides) {
			continue
		}
		b.Label = text
		b.LabelX = label.X
		occupied = append(occupied, label)
	}
}

// collides reports whether two boxes in the same lane overlap.
func (b box) collides(other box) bool {
	return b.Y == other.Y && b.X < other.X+other.W && other.X < b.X+b.W
}

// commonDigits returns how many leading digits all tokens in the window share. It never counts the last three digits.
func (d *drawing) commonDigits() (n int) {
	var all []string
	for _, r := range d.Records {
		if r.Kind == history.Hold && r.Token > 0 && d.shows(r) {
			all = append(all, fmt.Sprint(r.Token))
		}
	}
	if len(all) > 1 {
		low, high := slices.Min(all), slices.Max(all)
		// A common prefix would mislead if the tokens differed in length.
		for len(low) == len(high) && n < len(low)-3 && low[n] == high[n] {
			n++
		}
	}
	return n
}

// shorten formats a token for a bar. It omits the common leading digits if there are at least four.
func shorten(token uint64, common int) string {
	s := ifElse(token > 0, fmt.Sprint(token), "")
	if common < 4 || len(s) <= common {
		return s
	}
	return "…" + s[common:]
}
