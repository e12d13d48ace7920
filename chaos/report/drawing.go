package report

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// drawing is the layout of a timeline in pixels, which timeline.html renders. Time runs from left to right. The lanes
// of the nodes are at the top. Below them each name has a heading and one row for each of its clients.
type drawing struct {
	Timeline
	// Prefix starts every element id, so that the drawings on one page have distinct ids.
	Prefix string
	// IsWarning says that the marked findings do not fail the run.
	IsWarning bool
	// Cut says that the window was narrowed because it had too many records.
	Cut  bool
	W, H float64
	// HoldsY is the top of the lanes of the names.
	HoldsY float64
	Ticks  []box
	// Lanes has the labels in the margin.
	Lanes []box
	// Shades has the faults of nodes, as shading over the lanes of the names.
	Shades []box
	States []box
	Faults []box
	Holds  []hold
	Tries  []box
	// Uses has the accesses to the store.
	Uses []box
	// Doubles marks the times at which a lock had two holders.
	Doubles []box
	// Found marks the findings of the checkers.
	Found []box
	Rows  []row

	// rowKeys lists the rows of the names from top to bottom.
	rowKeys []rowKey
	rowY    map[rowKey]float64
}

// rowKey identifies the row of one client under one name. Client 0 stands for the heading of the name.
type rowKey struct {
	name   string
	client int
}

// box is a rectangle with a label, which is inside of it or right of it.
type box struct {
	ID, Class, Title, Label, More string
	X, Y, W, H                    float64
	LabelX                        float64
	Instant, Inside               bool
}

// hold is the bar of a Hold. It spans the time in which the client believed that it held the lock.
type hold struct {
	box
	How string
	// Record is the index of the hold in the history, and Client is its holder.
	Record, Client int
	// CallX is where the call began, and HowX is where the hold ended.
	CallX, HowX float64
	// TailX and TailW span the time after the hold in which nodes may still have its key.
	TailX, TailW float64
}

// row is a line of the table that describes the drawing in words.
type row struct {
	At, Until time.Duration
	Who, What string
}

const (
	minWidth, maxWidth = 1000, 6000
	// perTTL is the width of one TTL, as long as the drawing stays between minWidth and maxWidth.
	perTTL     = 200.0
	axis       = 22.0
	rowH, barH = 18.0, 12.0
	// charW is the approximate width of a character in a label.
	charW = 6.0
)

// draw lays out a timeline, and narrows its window if that has more than limit records.
func (t Timeline) draw(prefix string, limit int) *drawing {
	d := &drawing{Timeline: t, Prefix: prefix, rowY: map[rowKey]float64{}}
	d.To = max(d.To, d.From+1)
	d.Window = d.narrow(limit)
	d.Cut = d.Window != t.Window && t.To > t.From
	d.W = ifElse(t.Plan.TTL > 0, math.Round(min(maxWidth, max(minWidth, perTTL*float64(d.To-d.From)/float64(t.Plan.TTL)))), minWidth)
	d.drawRuler()
	faults := d.faults()
	d.HoldsY = d.drawNodes(faults, axis+4) + 6
	d.H = d.drawNames(d.HoldsY) + axis
	d.drawShades(faults)
	d.drawRecords()
	d.Doubles, d.Found = d.markBoxes(overlaps(d.Records)), d.markBoxes(d.Marks)
	d.labelDoubles()
	return d
}

// x returns the horizontal position of a time, clamped to the edges of the drawing.
func (d *drawing) x(t time.Duration) float64 {
	t = max(d.From, min(t, d.To))
	return math.Round(d.W*float64(t-d.From)/float64(d.To-d.From)*10) / 10
}

// spanning returns b placed between two times, and at least minW wide.
func (d *drawing) spanning(from, to time.Duration, minW float64, b box) box {
	b.X = d.x(from)
	b.W = max(minW, math.Round((d.x(to)-b.X)*10)/10)
	return b
}

// drawRuler marks round times, about 100 pixels apart.
func (d *drawing) drawRuler() {
	perNS := d.W / float64(d.To-d.From)
	step := time.Duration(1)
	for by := 0; perNS*float64(step) < 90; by++ {
		// The step grows in the sequence 1, 2, 5, 10, 20, 50.
		step = step * []time.Duration{2, 5, 2}[by%3] / []time.Duration{1, 2, 1}[by%3]
	}
	for at := (d.From + step - 1) / step * step; at <= d.To; at += step {
		d.Ticks = append(d.Ticks, box{X: d.x(at), Label: formatTime(at)})
	}
}

// label puts a text inside the box, or beside it if the text does not fit or the box is hatched. It returns the right
// edge of the box and the text together.
func (b *box) label(text string) (end float64) {
	b.Label = text
	switch {
	case b.Instant:
		b.LabelX = b.X + 8
	case width(text)+6 <= b.W && b.Class != "paused" && b.Class != "cut":
		b.LabelX, b.Inside = b.X+4, true
	default:
		b.LabelX = b.X + b.W + 4
	}
	return max(b.X+b.W, b.LabelX+width(text))
}

func width(label string) float64 { return charW * float64(len([]rune(label))) }

// drawNames adds a lane for each name, starting at y, and returns the bottom of the last lane. Each client that uses
// the name in the window gets its own row, so that simultaneous holders do not hide each other.
func (d *drawing) drawNames(y float64) float64 {
	for _, r := range d.Records {
		if d.shows(r) && r.Kind != history.Fault && r.Name != "" {
			d.rowY[rowKey{r.Name, 0}], d.rowY[rowKey{r.Name, r.Client}] = 0, 0
		}
	}
	d.rowKeys = slices.SortedFunc(maps.Keys(d.rowY), func(a, b rowKey) int { return cmp.Or(cmp.Compare(a.name, b.name), a.client-b.client) })
	for _, p := range d.rowKeys {
		l := box{Label: "client " + strconv.Itoa(p.client), Class: "client " + colour(p.client), Y: y, H: rowH}
		if p.client == 0 {
			l.Label = p.name
			l.Class = "name"
			l.H = rowH + 4
		}
		d.Lanes = append(d.Lanes, l)
		d.rowY[p] = y
		y += l.H
	}
	return y
}

// colour returns the CSS class of a client. The eight colours repeat, and rows tell clients of one colour apart.
func colour(client int) string { return "c" + strconv.Itoa((client-1)%8+1) }
