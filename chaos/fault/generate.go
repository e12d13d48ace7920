package fault

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// Generate makes the faults of a plan from its seed: the same arguments give the
// same plan. Only the kinds listed occur, at points of the protocol too if
// points is set.
//
// Most faults leave a majority that votes, or there would be nothing to see;
// one in eight takes no care of that. The first and the last tenth of the
// duration stay calm.
func Generate(p Plan, kinds []Kind, points bool) Plan {
	g := &generator{Plan: p, rand: rand.New(rand.NewPCG(p.Seed, 0)), points: points}
	g.server, g.network = make([]time.Duration, p.Nodes), make([]time.Duration, p.Nodes)
	g.silent = make([]time.Duration, p.Nodes)
	g.client = make([]time.Duration, p.Clients)
	g.Faults = nil
	calm := p.Duration / 10
	for at := calm; len(kinds) > 0; {
		at += time.Duration(g.rand.ExpFloat64() * float64(p.TTL) * 2 / 3)
		if at >= p.Duration-calm {
			break
		}
		g.add(at, kinds[g.rand.IntN(len(kinds))])
	}
	slices.SortStableFunc(g.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return g.Plan
}

// generator knows until when each node and client is busy with a fault.
type generator struct {
	Plan
	rand            *rand.Rand
	points          bool
	server, network []time.Duration // by node: until when one of its own, or one of its network, lasts
	silent          []time.Duration // by node: until when it does not vote
	client          []time.Duration
}

// add puts one fault into the plan, if there is room for it.
func (g *generator) add(at time.Duration, kind Kind) {
	t := traits[kind]
	f := Fault{At: at, Kind: kind}
	if !t.instant {
		f.For = g.between(g.TTL/20, g.TTL*5/4)
	}
	switch kind {
	case Slow:
		f.By = g.between(g.TTL/400, g.TTL/10)
	case Jump:
		f.By = g.between(-g.TTL, 2*g.TTL)
	case Sleep:
		g.Faults = append(g.Faults, Nap(g.rand, at, g.TTL))
		return
	case SetMaxTTL: // never below the TTL of a client
		f.By = g.between(g.Least(), 2*g.Least())
		g.Faults = append(g.Faults, f)
		return
	}
	if t.client {
		if c := g.rand.IntN(g.Clients); g.client[c] <= at {
			f.Client = c + 1
			if t.from {
				f.Nodes = some(g.rand, g.Nodes)
			}
			g.client[c] = at + f.For + g.TTL/4
			g.Faults = append(g.Faults, f)
		}
		return
	}
	careless := g.rand.IntN(8) == 0
	if g.points && t.silent && !careless && g.rand.IntN(3) == 0 {
		g.addAtPoint(f, t)
		return
	}
	count := 1
	switch {
	case careless:
		count = 1 + g.rand.IntN(g.Nodes)
	case g.rand.IntN(4) == 0:
		count = 2
	}
	busy := g.server
	if t.network {
		busy = g.network
	}
	for _, n := range g.rand.Perm(g.Nodes) {
		if len(f.Nodes) == count || busy[n] > at || (!careless && t.keeps() && g.voters(at) <= g.Nodes/2+1) {
			continue
		}
		f.Nodes = append(f.Nodes, n+1)
		busy[n] = at + f.For + g.TTL/50 // its end takes a moment
		g.hush(n, f, t)
	}
	if len(f.Nodes) > 0 {
		slices.Sort(f.Nodes)
		g.Faults = append(g.Faults, f.torn(g))
	}
}

// torn makes a failpoint of half of the resets: a connection that breaks in the
// middle of a reply. It draws no number of the others' sequence.
func (f Fault) torn(g *generator) Fault {
	r := rand.New(rand.NewPCG(g.Seed, uint64(f.At)))
	if f.Kind != Reset || !g.points || r.IntN(2) == 0 {
		return f
	}
	f.Nodes, f.On = nil, &Point{Op: []Op{Acquire, Extend, Release}[r.IntN(3)], After: true, Vote: 1 + r.IntN(g.Nodes)}
	return f
}

// keeps says whether a fault keeps its node from voting.
func (t trait) keeps() bool { return t.silent || t.forgets }

// hush notes until when the fault keeps node n from voting.
func (g *generator) hush(n int, f Fault, t trait) {
	until := f.At
	if t.silent {
		until += f.For
	}
	if t.forgets {
		until += g.MaxTTL
	}
	g.silent[n] = max(g.silent[n], until)
}

// voters is how many nodes vote at a time, as far as the plan knows.
func (g *generator) voters(at time.Duration) int {
	n := 0
	for _, until := range g.silent {
		if until <= at {
			n++
		}
	}
	return n
}

// addAtPoint adds a fault that hits whichever node reaches a point. Which one
// is not known, so all are counted as busy meanwhile: no two faults shall meet
// on one node.
func (g *generator) addAtPoint(f Fault, t trait) {
	for n := range g.Nodes {
		if g.server[n] > f.At || g.network[n] > f.At {
			return
		}
	}
	f.On = &Point{Op: Acquire, After: g.rand.IntN(2) == 0, Vote: 1 + g.rand.IntN(g.Nodes)}
	switch g.rand.IntN(6) {
	case 0:
		f.On.Op = Extend
	case 1:
		f.On.Op = Release
	}
	// It is hit soon after it is armed, or not at all.
	end := f.At + g.TTL/2 + f.For
	for n := range g.Nodes {
		g.server[n], g.network[n] = end, end
	}
	g.hush(g.rand.IntN(g.Nodes), f, t)
	g.Faults = append(g.Faults, f)
}

// Nap is a Sleep, for less than a lock lives or for more. A machine takes longer to wake
// than 50 ms, and the library counts nothing below that.
func Nap(r *rand.Rand, at, ttl time.Duration) Fault {
	return Fault{At: at, Kind: Sleep, By: 60*time.Millisecond + time.Duration(r.Int64N(int64(3*ttl)))}
}

func (g *generator) between(from, to time.Duration) time.Duration {
	return from + time.Duration(g.rand.Int64N(int64(to-from)))
}

// WithRates gives each node a clock of its own speed, inside the drift of the
// plan.
func (p Plan) WithRates() Plan {
	r := rand.New(rand.NewPCG(p.Seed, 1))
	p.Rates = make([]float64, p.Nodes)
	for i := range p.Rates {
		p.Rates[i] = 1 + (2*r.Float64()-1)*p.Drift*0.9
	}
	return p
}
