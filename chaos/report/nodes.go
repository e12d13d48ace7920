package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// looks are the kinds of faults as far as the eye tells them apart. They are
// also the state of a node, where it lasts.
var looks = map[fault.Kind]string{
	fault.KillEmpty: "down", fault.KillKeep: "down", fault.PowerLoss: "down", fault.Restore: "down",
	fault.Pause: "paused", fault.StopClient: "paused", fault.Sleep: "paused", fault.KillClient: "down", fault.CloseClient: "down",
	fault.Cut: "cut", fault.CutIn: "cut", fault.CutOut: "cut", fault.Reset: "cut",
	fault.Part: "cut", fault.PartIn: "cut", fault.PartOut: "cut",
	fault.Slow: "slow", fault.Flush: "wiped", fault.ScriptFlush: "wiped", fault.Failover: "wiped", fault.Jump: "clock",
	fault.Backup: "other", fault.SetMaxTTL: "other", fault.Evict: "wiped",
	fault.Close: "cut", fault.RejectLogin: "cut", fault.EndpointFailover: "wiped",
	fault.CutBus: "cut", fault.PlannedFailover: "other", fault.ForcedFailover: "wiped",
	fault.ReplicaAway: "other", fault.MoveSlot: "other", fault.AbandonMove: "wiped",
}

// injected is a Fault record, read.
type injected struct {
	fault.Fault        // with the nodes that it has hit
	record             int
	from, to           time.Duration
	look, label, title string
}

// faults are those of the history up to the end of the window: a clock that
// has jumped stays wrong.
func (d *drawing) faults() (all []injected) {
	for i, r := range d.Records {
		if r.Kind != history.Fault || r.Call > d.To {
			continue
		}
		in := injected{record: i, from: r.Call, to: max(r.Call, r.Return), look: "other", label: r.Text}
		if f, err := fault.Parse(r.Text); err == nil {
			in.Fault = f
			in.look = looks[f.Kind]
			in.label = string(f.Kind)
			if f.By != 0 {
				in.label += " " + signed(f.By)
			}
		}
		in.Nodes, in.Client = r.Nodes, r.Client
		at := when(in.Kind.Instant(), "at "+moment(in.from), between(in.from, in.to))
		in.title = fmt.Sprintf("%s, %s. In the plan: %s", in.label, at, r.Text)
		all = append(all, in)
	}
	return all
}

// lasts says whether a fault is not over before the window.
func (d *drawing) lasts(f injected) bool { return f.to >= d.From }

// nodes makes the lanes of the nodes from y on, and returns their end.
func (d *drawing) nodes(faults []injected, y float64) float64 {
	count := d.Plan.Nodes
	for _, r := range d.Records {
		for _, n := range r.Nodes {
			count = max(count, n)
		}
	}
	for n := 1; n <= count; n++ {
		top := y
		mine := those(faults, func(f injected) bool { return slices.Contains(f.Nodes, n) && !f.Kind.OfClient() })
		y = d.injections(n, mine, y)
		d.states(n, mine, y)
		y = d.clock(n, mine, y+barH+1)
		l := box{Label: "node " + strconv.Itoa(n), Class: "node", Y: top, H: y - top}
		if n <= len(d.Plan.Rates) {
			l.More = "clock ×" + strconv.FormatFloat(d.Plan.Rates[n-1], 'f', 4, 64)
		}
		d.Lanes = append(d.Lanes, l)
		y += 6
	}
	return y
}

// injections draws the faults of a node, one below the other where they meet.
func (d *drawing) injections(n int, mine []injected, y float64) float64 {
	var ends []float64 // of each row, label included
	for _, f := range those(mine, d.lasts) {
		b := d.over(f.from, f.to, 2, box{Class: f.look, H: barH, Instant: f.Kind.Instant()})
		b.ID, b.Title = fmt.Sprintf("%s-fault-%d-%d", d.Prefix, f.record, n), fmt.Sprintf("node %d: %s", n, f.title)
		end := b.label(f.label) + 4
		at := slices.IndexFunc(ends, func(e float64) bool { return e <= b.X })
		if at < 0 {
			at = len(ends)
			ends = append(ends, 0)
		}
		ends[at] = end
		b.Y = y + float64(at)*(barH+2)
		d.Faults = append(d.Faults, b)
	}
	return y + float64(max(1, len(ends)))*(barH+2)
}

// states draws what a node was: as it was recorded, and paused and cut off as
// its faults have it. Without any record, so is down.
func (d *drawing) states(n int, mine []injected, y float64) {
	known := those(d.Records, func(r history.Record) bool { return r.Kind == history.Node && slices.Contains(r.Nodes, n) })
	recorded := len(known) > 0
	known = slices.Insert(known, 0, history.Record{Text: "up"})
	slices.SortStableFunc(known, func(a, b history.Record) int { return cmp.Compare(a.Call, b.Call) })
	add := func(from, to time.Duration, text string) {
		if from <= d.To && to > d.From && from != to {
			d.state(box{Class: text, Label: text, Title: fmt.Sprintf("node %d %s", n, text), Y: y}, from, to)
		}
	}
	for i, s := range known {
		to := d.To
		if i+1 < len(known) {
			to = known[i+1].Call
		}
		add(s.Call, to, s.Text)
	}
	for _, f := range mine {
		if !f.Kind.Instant() && (f.look == "paused" || f.look == "cut" || (f.look == "down" && !recorded)) {
			add(f.from, f.to, f.look)
		}
	}
}

// state places the bar of a state, which keeps its label only where there is room in it.
func (d *drawing) state(b box, from, to time.Duration) {
	b = d.over(from, to, 0, b)
	b.H, b.Title = barH-2, b.Title+", "+between(from, to)
	b.label(b.Label)
	if !b.Inside || b.Label == "up" {
		b.Label = ""
	}
	d.States = append(d.States, b)
}

// clock draws by how much the clock of a node is off, if it ever is, and returns the end.
func (d *drawing) clock(n int, mine []injected, y float64) float64 {
	var offset, from time.Duration
	end := y
	add := func(to time.Duration) {
		if offset != 0 && to > d.From {
			d.state(box{Class: "clock", Label: "clock " + signed(offset), Title: fmt.Sprintf("node %d: clock off by %v", n, offset), Y: y}, from, to)
			end = y + barH + 1
		}
	}
	for _, f := range mine {
		if f.Kind == fault.Jump {
			add(f.from)
			offset, from = offset+f.By, f.from
		}
	}
	add(d.To)
	return end
}

// shades draws the faults of nodes over the lanes of names, and those of clients
// over the lanes of theirs.
func (d *drawing) shades(faults []injected) {
	for _, f := range those(faults, d.lasts) {
		b := d.over(f.from, f.to, 1, box{Class: f.look, Title: f.title, Y: d.HoldsY, H: d.H - axis - d.HoldsY, Instant: f.Kind.Instant()})
		if !f.Kind.OfClient() {
			d.Shades = append(d.Shades, b)
			continue
		}
		for i, p := range d.places {
			b.Title = fmt.Sprintf("client %d: %s", p.client, f.title)
			if p.client > 0 && (p.client == f.Client || f.Client == 0) { // 0: all
				b.ID = fmt.Sprintf("%s-fault-%d-row-%d", d.Prefix, f.record, i)
				b.Y = d.rowY[p]
				b.H = rowH
				d.Faults = append(d.Faults, b)
			}
		}
	}
}
