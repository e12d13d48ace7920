package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/redlock/chaos/history"
)

// fill draws what clients did.
func (d *drawing) fill() {
	short := d.tokens()
	latest := map[float64]int{} // the last hold of each row
	for i, r := range d.Records {
		if !d.shown(r) {
			continue
		}
		who, y := "client "+strconv.Itoa(r.Client), d.rowY[place{r.Name, r.Client}]
		switch r.Kind {
		case history.Hold:
			h := d.hold(i, r, y)
			if token := short(r.Token); charW*float64(len([]rune(token)))+4 <= h.W {
				h.Label = token
			}
			// A client that took it again believes in nothing older.
			if last, ok := latest[h.Y]; ok && d.Holds[last].TailX+d.Holds[last].TailW > h.CallX {
				d.Holds[last].TailW = max(0, h.CallX-d.Holds[last].TailX)
			}
			latest[h.Y] = len(d.Holds)
			d.Holds = append(d.Holds, h)
			from, to := r.Believed()
			d.Rows = append(d.Rows, row{from, to, who, fmt.Sprintf("held %s, token %d, %s", r.Name, r.Token, r.How)})
		case history.Try:
			x, w := d.extent(r.Call, r.Return)
			d.Tries = append(d.Tries, box{Class: string(r.Outcome), X: x, Y: y + rowH/2, W: max(w, 1), H: 1,
				Title: fmt.Sprintf("%s did not get %s, %s: %s", who, r.Name, between(r.Call, r.Return), r.Text)})
		case history.Read, history.Write:
			u := d.use(r, y)
			d.Uses = append(d.Uses, u)
			if r.Outcome != history.OK {
				d.Rows = append(d.Rows, row{r.Call, r.Return, who, u.Title})
			}
		case history.Fault:
			d.Rows = append(d.Rows, row{r.Call, r.Return, victims(r), r.Text})
		}
	}
	slices.SortStableFunc(d.Rows, func(a, b row) int { return cmp.Compare(a.At, b.At) })
}

// victims says to whom a fault was done.
func victims(r history.Record) string {
	switch {
	case r.Client > 0:
		return "client " + strconv.Itoa(r.Client)
	case len(r.Nodes) == 0:
		return "all clients"
	}
	return "node " + strings.NewReplacer("[", "", "]", "", " ", ", ").Replace(fmt.Sprint(r.Nodes))
}

func (d *drawing) hold(i int, r history.Record, y float64) hold {
	from, to := r.Believed()
	h := hold{Record: i, Client: r.Client, Class: colour(r.Client), Y: y + (rowH-barH)/2, How: r.How, CallX: d.x(r.Call)}
	h.X, h.W = d.extent(from, max(from, to))
	if to < d.From { // held before the window, noticed in it
		h.W = 0
	} else if to > from && h.W < 1.5 {
		h.W = 1.5
	}
	h.HowX = h.X + h.W
	if r.Until > max(to, d.From) && from < d.To {
		h.TailX, h.TailW = d.extent(max(from, to), r.Until)
	}
	h.Title = fmt.Sprintf("client %d held %s, token %d. Called at %s; believed %s; until %s; %s at %s",
		r.Client, r.Name, r.Token, moment(r.Call), between(from, to), moment(r.Until), cmp.Or(r.How, "ended"), moment(r.End))
	if from >= to {
		h.Title = fmt.Sprintf("client %d got %s, token %d, too late to believe in it: %s, until %s",
			r.Client, r.Name, r.Token, moment(r.Return), moment(r.Until))
	}
	if r.Text != "" {
		h.Title += "; " + r.Text
	}
	return h
}

func (d *drawing) use(r history.Record, y float64) box {
	u := box{Class: string(r.Kind), X: d.x(r.Call), Y: y + rowH/2}
	did := fmt.Sprintf("read %d", r.Value)
	if r.Kind == history.Write {
		did = fmt.Sprintf("wrote %d", r.Value)
	}
	switch r.Outcome {
	case history.Fail:
		u.Class, did = "refused", fmt.Sprintf("%s refused as stale", r.Kind)
	case history.Unknown:
		u.Class, did = "unanswered", fmt.Sprintf("%s without an answer", r.Kind)
	}
	u.Title = fmt.Sprintf("client %d, %s: %s, token %d, %s", r.Client, r.Name, did, r.Token, between(r.Call, r.Return))
	return u
}

// wrong draws what is wrong over all lanes of its name, or of all names.
func (d *drawing) wrong(marks []Mark) (boxes []box) {
	for _, m := range marks {
		if m.From > d.To || m.To < d.From {
			continue
		}
		top, bottom := d.HoldsY, d.H-axis
		for _, p := range d.places {
			if p.name == m.Name {
				top, bottom = d.rowY[place{p.name, 0}], d.rowY[p]+rowH
			}
		}
		b := box{Title: fmt.Sprintf("%s, %s", m.Text, between(m.From, m.To)), Y: top, H: bottom - top}
		b.X, b.W = d.extent(m.From, m.To)
		b.W = max(b.W, 2)
		b.LabelX = b.X + b.W + 4
		boxes = append(boxes, b)
	}
	return boxes
}

// tokens returns how tokens are written on bars: without the digits that all of
// the window have in common.
func (d *drawing) tokens() func(uint64) string {
	var all []string
	for _, r := range d.Records {
		if r.Kind == history.Hold && r.Token > 0 && d.shown(r) {
			all = append(all, fmt.Sprint(r.Token))
		}
	}
	n := 0
	if len(all) > 1 {
		// Of the same length, or a prefix would mislead. Three digits stay.
		low, high := slices.Min(all), slices.Max(all)
		for len(low) == len(high) && n < len(low)-3 && low[n] == high[n] {
			n++
		}
	}
	return func(token uint64) string {
		switch s := fmt.Sprint(token); {
		case token == 0:
			return ""
		case n < 4 || len(s) <= n:
			return s
		default:
			return "…" + s[n:]
		}
	}
}
