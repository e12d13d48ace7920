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

// faultClasses maps each kind of fault to its CSS class. Similar faults share a class. The classes "down", "paused" and
// "cut" also name the state of a node during the fault.
var faultClasses = map[fault.Kind]string{
	fault.KillEmpty: "down", fault.KillKeep: "down", fault.PowerLoss: "down", fault.Restore: "down",
	fault.Pause: "paused", fault.StopClient: "paused", fault.Sleep: "paused", fault.KillClient: "down", fault.CloseClient: "down",
	fault.Cut: "cut", fault.CutIn: "cut", fault.CutOut: "cut", fault.Reset: "cut", fault.MixUp: "cut",
	fault.Part: "cut", fault.PartIn: "cut", fault.PartOut: "cut",
	fault.Slow: "slow", fault.Flush: "wiped", fault.ScriptFlush: "wiped", fault.Failover: "wiped", fault.Jump: "clock",
	fault.Backup: "other", fault.SetMaxTTL: "other", fault.Evict: "wiped",
	fault.Close: "cut", fault.RejectLogin: "cut", fault.EndpointFailover: "wiped",
	fault.CutBus: "cut", fault.PlannedFailover: "other", fault.ForcedFailover: "wiped",
	fault.ReplicaAway: "other", fault.MoveSlot: "other", fault.AbandonMove: "wiped",
}

// injected is a parsed Fault record.
type injected struct {
	// Fault has the nodes and the client that were actually hit.
	fault.Fault
	record              int
	from, to            time.Duration
	class, label, title string
}

// faults returns all faults that began by the end of the window. It includes those before the window, because a clock
// that has jumped stays wrong.
func (d *drawing) faults() (all []injected) {
	for i, r := range d.Records {
		if r.Kind != history.Fault || r.Call > d.To {
			continue
		}
		in := injected{record: i, from: r.Call, to: max(r.Call, r.Return), class: "other", label: r.Text}
		if f, err := fault.Parse(r.Text); err == nil {
			in.Fault = f
			in.class = faultClasses[f.Kind]
			in.label = string(f.Kind)
			if f.By != 0 {
				in.label += " " + formatSignedDuration(f.By)
			}
		}
		in.Nodes, in.Client = r.Nodes, r.Client
		at := ifElse(in.Kind.Instant(), "at "+formatTime(in.from), formatInterval(in.from, in.to))
		in.title = fmt.Sprintf("%s, %s. In the plan: %s", in.label, at, r.Text)
		all = append(all, in)
	}
	return all
}

// reachesWindow reports whether a fault ends at or after the start of the window.
func (d *drawing) reachesWindow(f injected) bool { return f.to >= d.From }

// drawNodes adds the lanes of the nodes, starting at y, and returns the bottom of the last lane.
func (d *drawing) drawNodes(faults []injected, y float64) float64 {
	count := d.Plan.Nodes
	for _, r := range d.Records {
		for _, n := range r.Nodes {
			count = max(count, n)
		}
	}
	for n := 1; n <= count; n++ {
		top := y
		nodeFaults := filter(faults, func(f injected) bool { return slices.Contains(f.Nodes, n) && !f.Kind.OfClient() })
		y = d.drawNodeFaults(n, nodeFaults, y)
		d.drawStates(n, nodeFaults, y)
		y = d.drawClock(n, nodeFaults, y+barH+1)
		l := box{Label: "node " + strconv.Itoa(n), Class: "node", Y: top, H: y - top}
		if n <= len(d.Plan.Rates) {
			l.More = "clock ×" + strconv.FormatFloat(d.Plan.Rates[n-1], 'f', 4, 64)
		}
		d.Lanes = append(d.Lanes, l)
		y += 6
	}
	return y
}

// drawNodeFaults draws the faults of node n, in separate rows where they overlap, and returns the bottom of the last
// row.
func (d *drawing) drawNodeFaults(n int, nodeFaults []injected, y float64) float64 {
	// ends has the right edge of each row so far, including labels.
	var ends []float64
	for _, f := range filter(nodeFaults, d.reachesWindow) {
		b := d.spanning(f.from, f.to, 2, box{Class: f.class, H: barH, Instant: f.Kind.Instant()})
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

// drawStates draws the recorded states of node n, and derives the states "paused" and "cut" from its faults. If no
// state of the node was recorded, it derives "down" from the faults too.
func (d *drawing) drawStates(n int, nodeFaults []injected, y float64) {
	known := filter(d.Records, func(r history.Record) bool { return r.Kind == history.Node && slices.Contains(r.Nodes, n) })
	recorded := len(known) > 0
	known = slices.Insert(known, 0, history.Record{Text: "up"})
	slices.SortStableFunc(known, func(a, b history.Record) int { return cmp.Compare(a.Call, b.Call) })
	add := func(from, to time.Duration, text string) {
		if from <= d.To && to > d.From && from != to {
			state := ifElse(text == "cut", "partitioned", text)
			d.drawState(box{Class: text, Label: state, Title: fmt.Sprintf("node %d %s", n, state), Y: y}, from, to)
		}
	}
	for i, s := range known {
		to := d.To
		if i+1 < len(known) {
			to = known[i+1].Call
		}
		add(s.Call, to, s.Text)
	}
	for _, f := range nodeFaults {
		if !f.Kind.Instant() && (f.class == "paused" || f.class == "cut" || (f.class == "down" && !recorded)) {
			add(f.from, f.to, f.class)
		}
	}
}

// drawState adds the bar of one state. The bar keeps its label only if the label fits inside.
func (d *drawing) drawState(b box, from, to time.Duration) {
	b = d.spanning(from, to, 0, b)
	b.H, b.Title = barH-2, b.Title+", "+formatInterval(from, to)
	b.label(b.Label)
	if !b.Inside || b.Label == "up" {
		b.Label = ""
	}
	d.States = append(d.States, b)
}

// drawClock draws the clock offset of node n, if it has one, and returns the y below it.
func (d *drawing) drawClock(n int, nodeFaults []injected, y float64) float64 {
	var offset, from time.Duration
	end := y
	add := func(to time.Duration) {
		if offset != 0 && to > d.From {
			title := fmt.Sprintf("node %d: clock offset %v", n, offset)
			d.drawState(box{Class: "clock", Label: "clock " + formatSignedDuration(offset), Title: title, Y: y}, from, to)
			end = y + barH + 1
		}
	}
	for _, f := range nodeFaults {
		if f.Kind == fault.Jump {
			add(f.from)
			offset, from = offset+f.By, f.from
		}
	}
	add(d.To)
	return end
}

// drawShades draws each fault of a node over the lanes of all names, and each fault of a client over that client's
// rows.
func (d *drawing) drawShades(faults []injected) {
	for _, f := range filter(faults, d.reachesWindow) {
		b := d.spanning(f.from, f.to, 1, box{Class: f.class, Title: f.title, Y: d.HoldsY, H: d.H - axis - d.HoldsY, Instant: f.Kind.Instant()})
		if !f.Kind.OfClient() {
			d.Shades = append(d.Shades, b)
			continue
		}
		for i, p := range d.rowKeys {
			b.Title = fmt.Sprintf("client %d: %s", p.client, f.title)
			if p.client > 0 && (p.client == f.Client || f.Client == 0) {
				// A fault with Client 0 hits all clients.
				b.ID = fmt.Sprintf("%s-fault-%d-row-%d", d.Prefix, f.record, i)
				b.Y = d.rowY[p]
				b.H = rowH
				d.Faults = append(d.Faults, b)
			}
		}
	}
}
