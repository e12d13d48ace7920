package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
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
	Ticks   []tick
	Lanes   []lane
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

type tick struct {
	X     float64
	Label string
}

// lane is a label in the margin.
type lane struct {
	Label, More, Class string
	Y, H               float64
}

// box is a rectangle with a label, which is inside of it or right of it.
type box struct {
	ID, Class, Title, Label string
	X, Y, W, H              float64
	LabelX                  float64
	Instant, Inside         bool
}

// hold is the bar of a Hold.
type hold struct {
	Class, Title, Label, How string
	Record, Client           int // its index in the history, and its holder
	Y, HowX                  float64
	CallX, X, W              float64 // waiting; believed
	TailX, TailW             float64 // not believed any more, though nodes may keep it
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
	d.W = minWidth
	if t.Plan.TTL > 0 {
		d.W = math.Round(min(maxWidth, max(minWidth, perTTL*float64(d.To-d.From)/float64(t.Plan.TTL))))
	}
	d.ruler()
	y := d.nodes(axis + 4)
	d.HoldsY = y + 6
	d.H = d.names(d.HoldsY) + axis
	d.shades()
	d.fill()
	d.Doubles, d.Found = d.wrong(overlaps(d.Records)), d.wrong(d.Marks)
	return d
}

// x is where a time is, at most at the edges.
func (d *drawing) x(t time.Duration) float64 {
	t = max(d.From, min(t, d.To))
	return math.Round(d.W*float64(t-d.From)/float64(d.To-d.From)*10) / 10
}

// extent is the place and the width of a time from one to another.
func (d *drawing) extent(from, to time.Duration) (x, w float64) {
	x = d.x(from)
	return x, math.Round((d.x(to)-x)*10) / 10
}

// ruler marks round times, about 100 pixels apart.
func (d *drawing) ruler() {
	perNS := d.W / float64(d.To-d.From)
	step := time.Duration(1)
	for by := 0; perNS*float64(step) < 90; by++ {
		step = step * []time.Duration{2, 5, 2}[by%3] / []time.Duration{1, 2, 1}[by%3] // 1, 2, 5, 10
	}
	for at := (d.From + step - 1) / step * step; at <= d.To; at += step {
		d.Ticks = append(d.Ticks, tick{d.x(at), moment(at)})
	}
}

// moment is a time since the run began, without needless digits.
func moment(t time.Duration) string {
	s := fmt.Sprintf("%d.%09d", t/time.Second, t%time.Second) // exact, as no float64 is
	return strings.TrimRight(strings.TrimRight(s, "0"), ".") + " s"
}

// between says a time from one to another exactly.
func between(from, to time.Duration) string {
	return fmt.Sprintf("%s to %s (%s)", moment(from), moment(to), to-from)
}

// label puts a text into a box, or beside it where it does not fit or the box
// is hatched, and says where the whole ends.
func (b *box) label(text string) (end float64) {
	b.Label = text
	width := charW * float64(len([]rune(text)))
	switch {
	case b.Instant:
		b.LabelX = b.X + 8
	case width+6 <= b.W && b.Class != "paused" && b.Class != "cut":
		b.LabelX, b.Inside = b.X+4, true
	default:
		b.LabelX = b.X + b.W + 4
	}
	return max(b.X+b.W, b.LabelX+width)
}

// names makes a lane for each name, and in it one for each client that wants it
// in the window: so two holders are one above the other. It returns the end.
func (d *drawing) names(y float64) float64 {
	var all []place
	for _, r := range d.Records {
		if d.shown(r) && r.Kind != history.Fault && r.Name != "" {
			all = append(all, place{r.Name, 0}, place{r.Name, r.Client})
		}
	}
	slices.SortFunc(all, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.client, b.client))
	})
	d.places = slices.Compact(all)
	for _, p := range d.places {
		l := lane{Label: "client " + strconv.Itoa(p.client), Class: "client " + colour(p.client), Y: y, H: rowH}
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
