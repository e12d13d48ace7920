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
	common := d.common()
	latest := map[float64]int{} // the last hold of each row
	for i, r := range d.Records {
		if !d.shown(r) {
			continue
		}
		who, y := "client "+strconv.Itoa(r.Client), d.rowY[place{r.Name, r.Client}]
		switch r.Kind {
		case history.Hold:
			h := d.hold(i, r, y)
			if token := shorten(r.Token, common); width(token)+4 <= h.W {
				h.Label = token
			}
			// A client that took it again believes in nothing older.
			if last, ok := latest[h.Y]; ok && d.Holds[last].TailX+d.Holds[last].TailW > h.CallX {
				d.Holds[last].TailW = max(0, h.CallX-d.Holds[last].TailX)
			}
			latest[h.Y] = len(d.Holds)
			d.Holds = append(d.Holds, h)
			from, to := r.Believed()
			d.Rows = append(d.Rows, row{from, to, who, fmt.Sprintf("held %s, token %d%s, %s", r.Name, r.Token, minHold(r), r.How)})
		case history.Try:
			title := fmt.Sprintf("%s did not get %s, %s: %s", who, r.Name, between(r.Call, r.Return), r.Text)
			d.Tries = append(d.Tries, d.over(r.Call, r.Return, 1, box{Class: string(r.Outcome), Title: title, Y: y + rowH/2}))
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

// minHold is the clause that names the MinHold of a hold; empty if it has none.
func minHold(r history.Record) string { return when(r.MinHold > 0, ", MinHold "+span(r.MinHold), "") }

// victims says to whom a fault was done.
func victims(r history.Record) string {
	nodes := "node " + strings.NewReplacer("[", "", "]", "", " ", ", ").Replace(fmt.Sprint(r.Nodes))
	return when(r.Client > 0, "client "+strconv.Itoa(r.Client), when(len(r.Nodes) == 0, "all clients", nodes))
}

func (d *drawing) hold(i int, r history.Record, y float64) hold {
	from, to := r.Believed()
	h := hold{Record: i, Client: r.Client, How: r.How, CallX: d.x(r.Call)}
	seen := from < to && to >= d.From // else it came too late, or was held before the window and noticed in it
	h.box = d.over(from, max(from, to), when(seen, 1.5, 0), box{Class: colour(r.Client), Y: y + (rowH-barH)/2})
	h.HowX = h.X + h.W
	if r.Until > max(to, d.From) && from < d.To {
		tail := d.over(max(from, to), r.Until, 0, box{})
		h.TailX, h.TailW = tail.X, tail.W
	}
	h.Title = fmt.Sprintf("client %d held %s, token %d%s. Called at %s; believed %s; until %s; %s at %s",
		r.Client, r.Name, r.Token, minHold(r), moment(r.Call), between(from, to), moment(r.Until), cmp.Or(r.How, "ended"), moment(r.End))
	if from >= to {
		h.Title = fmt.Sprintf("client %d got %s, token %d, too late to believe in it: %s, until %s",
			r.Client, r.Name, r.Token, moment(r.Return), moment(r.Until))
	}
	h.Title += when(r.Text != "", "; "+r.Text, "")
	return h
}

func (d *drawing) use(r history.Record, y float64) box {
	u := box{Class: string(r.Kind), X: d.x(r.Call), Y: y + rowH/2}
	did := fmt.Sprint(when(r.Kind == history.Write, "wrote ", "read "), r.Value)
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
	for _, m := range those(marks, func(m Mark) bool { return m.From <= d.To && m.To >= d.From }) {
		top, bottom := d.HoldsY, d.H-axis
		for _, p := range d.places {
			if p.name == m.Name {
				top, bottom = d.rowY[place{p.name, 0}], d.rowY[p]+rowH
			}
		}
		b := d.over(m.From, m.To, 2, box{Title: m.Text + ", " + between(m.From, m.To), Y: top, H: bottom - top})
		b.LabelX = b.X + b.W + 4
		boxes = append(boxes, b)
	}
	return boxes
}

// common is how many digits all tokens of the window begin with. Three always stay.
func (d *drawing) common() (n int) {
	var all []string
	for _, r := range d.Records {
		if r.Kind == history.Hold && r.Token > 0 && d.shown(r) {
			all = append(all, fmt.Sprint(r.Token))
		}
	}
	if len(all) > 1 {
		low, high := slices.Min(all), slices.Max(all)
		for len(low) == len(high) && n < len(low)-3 && low[n] == high[n] { // of other lengths a prefix would mislead
			n++
		}
	}
	return n
}

// shorten writes a token for a bar: without the digits that all have in common, if they are many.
func shorten(token uint64, common int) string {
	s := when(token > 0, fmt.Sprint(token), "")
	if common < 4 || len(s) <= common {
		return s
	}
	return "…" + s[common:]
}
