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

// drawing is a timeline laid out, in pixels.
type drawing struct {
	Timeline
	Prefix  string // of the ids in it
	Cut     bool   // the window was narrowed: too much happened in it
	W, H    float64
	HoldsY  float64 // where the lanes of names begin
	Ticks   []box
	Lanes   []box // labels in the margin
	Shades  []box // faults, over the lanes of names
	States  []box
	Faults  []box
	Holds   []hold
	Tries   []box
	Uses    []box // of the store
	Doubles []box // two holders
	Found   []box // what checkers found
	Rows    []row

	places []place // in their order
	rowY   map[place]float64
}

// place is a row of the lanes of names; client 0 is the name's own.
type place struct {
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

// hold is the bar of a Hold, which is the time in which it was believed in.
type hold struct {
	box
	How            string
	Record, Client int     // its index in the history, and its holder
	CallX, HowX    float64 // where it began to wait, and where it ended
	TailX, TailW   float64 // not believed any more, though nodes may keep it
}

// row is a line of the table that says the same in words.
type row struct {
	At, Until time.Duration
	Who, What string
}

const (
	minWidth, maxWidth = 1000, 6000
	perTTL             = 200.0 // pixels of a TTL, inside of those
	axis               = 22.0
	rowH, barH         = 18.0, 12.0
	charW              = 6.0 // about that of a label's letter
)

// draw lays a timeline out. At most limit records are in it.
func (t Timeline) draw(prefix string, limit int) *drawing {
	d := &drawing{Timeline: t, Prefix: prefix, rowY: map[place]float64{}}
	d.To = max(d.To, d.From+1)
	d.Window = d.narrow(limit)
	d.Cut = d.Window != t.Window && t.To > t.From
	d.W = when(t.Plan.TTL > 0, math.Round(min(maxWidth, max(minWidth, perTTL*float64(d.To-d.From)/float64(t.Plan.TTL)))), minWidth)
	d.ruler()
	faults := d.faults()
	d.HoldsY = d.nodes(faults, axis+4) + 6
	d.H = d.names(d.HoldsY) + axis
	d.shades(faults)
	d.fill()
	d.Doubles, d.Found = d.wrong(overlaps(d.Records)), d.wrong(d.Marks)
	return d
}

// x is where a time is, at most at the edges.
func (d *drawing) x(t time.Duration) float64 {
	t = max(d.From, min(t, d.To))
	return math.Round(d.W*float64(t-d.From)/float64(d.To-d.From)*10) / 10
}

// over places a box from one time to another, at least so wide.
func (d *drawing) over(from, to time.Duration, least float64, b box) box {
	b.X = d.x(from)
	b.W = max(least, math.Round((d.x(to)-b.X)*10)/10)
	return b
}

// ruler marks round times, about 100 pixels apart.
func (d *drawing) ruler() {
	perNS := d.W / float64(d.To-d.From)
	step := time.Duration(1)
	for by := 0; perNS*float64(step) < 90; by++ {
		step = step * []time.Duration{2, 5, 2}[by%3] / []time.Duration{1, 2, 1}[by%3] // 1, 2, 5, 10
	}
	for at := (d.From + step - 1) / step * step; at <= d.To; at += step {
		d.Ticks = append(d.Ticks, box{X: d.x(at), Label: moment(at)})
	}
}

// label puts a text into a box, or beside it where it does not fit or the box
// is hatched, and says where the whole ends.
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

// names makes a lane for each name, and in it one for each client that wants it
// in the window: so two holders are one above the other. It returns the end.
func (d *drawing) names(y float64) float64 {
	for _, r := range d.Records {
		if d.shown(r) && r.Kind != history.Fault && r.Name != "" {
			d.rowY[place{r.Name, 0}], d.rowY[place{r.Name, r.Client}] = 0, 0
		}
	}
	d.places = slices.SortedFunc(maps.Keys(d.rowY), func(a, b place) int { return cmp.Or(cmp.Compare(a.name, b.name), a.client-b.client) })
	for _, p := range d.places {
		l := box{Label: "client " + strconv.Itoa(p.client), Class: "client " + colour(p.client), Y: y, H: rowH}
		if p.client == 0 {
			l.Label, l.Class, l.H = p.name, "name", rowH+4
		}
		d.Lanes = append(d.Lanes, l)
		d.rowY[p] = y
		y += l.H
	}
	return y
}

// colour is the class of a client. There are eight; the lanes tell more apart.
func colour(client int) string { return "c" + strconv.Itoa((client-1)%8+1) }
