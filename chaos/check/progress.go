package check

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Progress is C3 while a run goes on: where a majority of the nodes is well, a name
// that is free, and that somebody wants, is had by somebody within stage.Soon. Who
// that is, is left open.
//
// A node is well again when what a fault has left on it must be gone. After a fault of
// a client, what that may have left anywhere must be. docs/chaos.md lists what is skipped.
type Progress struct {
	plan    fault.Plan
	claimed bool
	checked int
	names   map[string]*demand
	ills    []ill
	found   findings
}

// demand is who wanted a name, and when it was not free. What was before edge has been
// judged.
type demand struct {
	wanted []history.Record
	taken  []stretch
	edge   time.Duration
}

type stretch struct{ from, to time.Duration }

// ill is when nodes may not vote, or not for everybody; nil for all.
type ill struct {
	stretch
	nodes []int
}

// NewProgress is for a history with this header and plan.
func NewProgress(h history.Header, p fault.Plan) *Progress {
	return &Progress{plan: p, claimed: h.Progress, names: make(map[string]*demand)}
}

// Add takes a record.
func (c *Progress) Add(r history.Record) {
	if !c.claimed { // nobody has told of all that may be in the way
		return
	}
	switch r.Kind {
	case history.Fault:
		if f, err := fault.Parse(r.Text); err == nil {
			c.ills = append(c.ills, c.ill(r, f))
		}
	case history.Hold, history.Try, history.Visit:
		if r.Set > 0 { // who wants several may have any of them in passing, and nobody records that
			c.claimed, c.names, c.ills = false, nil, nil
			return
		}
		if r.Kind == history.Try && stage.TooLong(c.plan, r.Text) {
			return // it has no right to the name
		}
		c.checked++
		d := c.names[r.Name]
		if d == nil {
			d = &demand{}
			c.names[r.Name] = d
		}
		d.wanted = append(d.wanted, r)
		if r.Kind == history.Hold {
			d.taken = append(d.taken, stretch{r.Return, c.freed(r)})
		} else if strings.Contains(r.Text, workload.ErrDetached.Error()) { // its keys live out their time
			d.taken = append(d.taken, stretch{r.Call, r.Return + c.keys()})
		}
		if len(d.wanted) >= 2*Window {
			edge := d.wanted[Window].Call
			c.judge(r.Name, d, edge, &c.found)
			d.trim(edge)
		}
	}
}

// freed is when the keys of a hold were gone.
func (c *Progress) freed(r history.Record) time.Duration {
	if r.How == history.Crashed || r.Text != "" { // nobody, or not everybody, was told
		return max(r.End, r.Freed) + c.keys()
	}
	return max(r.End, r.Freed)
}

// keys is how long a key lives at most that nobody renews.
func (c *Progress) keys() time.Duration { return c.plan.Longest() * 11 / 10 }

func (c *Progress) ill(r history.Record, f fault.Fault) ill {
	i := ill{stretch{r.Call, r.Return + c.keys() + stage.Settling}, r.Nodes}
	if f.Kind.Late() {
		i.to += stage.Strays(c.plan, r.Return-r.Call)
	}
	switch {
	case f.Kind.OfClient():
		i.nodes = nil
	case f.Kind == fault.Backup: // it leaves nothing
		i.to = r.Return
	case f.Kind == fault.Jump: // keys and quarantines end when its clock says so
		i.to = 1 << 62
	case f.Kind.Forgets():
		if from, to := stage.Rest(c.plan); c.plan.Work == "once" && r.Return > from && r.Call < to {
			i.to += max(0, to-r.Return) // nobody is there to notice: its quarantine begins with the next client
		}
		i.to += stage.Voting(c.plan)
	}
	return i
}

// blocked is when too few nodes were well.
func (c *Progress) blocked() (list []stretch) {
	marks := make([]mark, 0, 2*len(c.ills))
	for i, s := range c.ills {
		marks = append(marks, mark{s.from, i, 1}, mark{s.to, i, -1})
	}
	slices.SortFunc(marks, mark.compare)
	by, all, few := make([]int, c.plan.Nodes+1), 0, false
	for _, m := range marks {
		if nodes := c.ills[m.what].nodes; nodes == nil {
			all += m.step
		} else {
			for _, n := range nodes {
				if n < len(by) {
					by[n] += m.step
				}
			}
		}
		well := 0
		for _, n := range by[1:] {
			if n == 0 {
				well++
			}
		}
		was := few
		if few = all > 0 || well <= c.plan.Nodes/2; few && !was {
			list = append(list, stretch{from: m.at, to: 1 << 62})
		} else if was && !few {
			list[len(list)-1].to = m.at
		}
	}
	return list
}

// mark is the beginning of something, or its end.
type mark struct {
	at         time.Duration
	what, step int
}

// compare has what ends at a moment come after what begins there: nothing lies between.
func (m mark) compare(o mark) int { return cmp.Or(cmp.Compare(m.at, o.at), o.step-m.step) }

// judge looks for times before edge in which a name was free, and wanted, for too long.
func (c *Progress) judge(name string, d *demand, edge time.Duration, found *findings) {
	const wanted, taken = 0, 1
	var marks []mark
	add := func(what int, from, to time.Duration) {
		if from = max(from, d.edge); from < min(to, edge) {
			marks = append(marks, mark{from, what, 1}, mark{min(to, edge), what, -1})
		}
	}
	bound := stage.Soon(c.plan)
	pause := bound / 4
	for _, r := range d.wanted {
		if r.Kind != history.Hold && r.Outcome != history.OK {
			add(wanted, r.Call, r.Return+pause) // who tries again has wanted it all the time
		} else {
			add(wanted, r.Call, r.Return)
		}
	}
	for _, s := range d.taken {
		add(taken, s.from, s.to)
	}
	for _, s := range c.blocked() {
		add(taken, s.from, s.to)
	}
	slices.SortFunc(marks, mark.compare)
	var n [2]int
	since := time.Duration(-1)
	for _, m := range marks {
		n[m.what] += m.step
		switch idle := n[wanted] > 0 && n[taken] == 0; {
		case idle && since < 0:
			since = m.at
		case !idle && since >= 0:
			if m.at-since > bound+pause {
				found.add(Idle, name, d.during(since, m.at),
					"%s was free from %v to %v, and nobody got it who wanted it, though a majority of the nodes was well: %v are allowed", name, since, m.at, bound)
			}
			since = -1
		}
	}
}

// during is the first calls that wanted the name at that time.
func (d *demand) during(from, to time.Duration) (list []history.Record) {
	for _, r := range d.wanted {
		if r.Call < to && r.Return > from && len(list) < 3 {
			list = append(list, r)
		}
	}
	return list
}

// trim forgets what was over by then.
func (d *demand) trim(edge time.Duration) {
	d.edge = edge
	d.wanted = slices.DeleteFunc(d.wanted, func(r history.Record) bool { return r.Return < edge })
	d.taken = slices.DeleteFunc(d.taken, func(s stretch) bool { return s.to < edge })
}

// Result is what was seen until now.
func (c *Progress) Result() Result {
	found := c.found.clone()
	for _, name := range slices.Sorted(maps.Keys(c.names)) {
		c.judge(name, c.names[name], 1<<62, &found)
	}
	r := found.result("progress", C3, c.checked)
	r.Waived = !c.claimed
	return r
}
