package fault

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Dice draw a plan. Each part of a plan has dice of its own, so that a seed keeps
// its other parts when one is added or changed.
type Dice struct{ *rand.Rand }

// NewDice are those of a seed for one part of its plan.
func NewDice(seed, part uint64) Dice { return Dice{rand.New(rand.NewPCG(seed, part))} }

// Upto is a duration below most.
func (d Dice) Upto(most time.Duration) time.Duration { return time.Duration(d.Int64N(int64(most))) }

// Between is a duration from from on, and below to.
func (d Dice) Between(from, to time.Duration) time.Duration { return from + d.Upto(to-from) }

// OneIn is true once in n times.
func (d Dice) OneIn(n int) bool { return d.IntN(n) == 0 }

// Order is the nodes 1 to n, in any order.
func (d Dice) Order(n int) []int {
	nodes := d.Perm(n)
	for i := range nodes {
		nodes[i]++
	}
	return nodes
}

// some are one node or more out of n.
func (d Dice) some(n int) []int { return Sorted(d.Order(n)[:1+d.IntN(n)]) }

// Nap is a Sleep, for less than a lock lives or for more. A machine takes longer to wake
// than 50 ms, and the library counts nothing below that.
func (d Dice) Nap(at, ttl time.Duration) Fault {
	return Fault{At: at, Kind: Sleep, By: 60*time.Millisecond + d.Upto(3*ttl)}
}

// Pick is one of some choices.
func Pick[T any](d Dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// Sorted are nodes as a fault has them.
func Sorted(nodes []int) []int { return slices.Sorted(slices.Values(nodes)) }

// Generate makes the faults of a plan from its seed: the same arguments give the
// same plan. Only the kinds listed occur, at points of the protocol too if
// points is set.
//
// Most faults leave a majority that votes, or there would be nothing to see;
// one in eight takes no care of that. The first and the last tenth of the
// duration stay calm.
func Generate(p Plan, kinds []Kind, points bool) Plan {
	g := &generator{p: p, Dice: NewDice(p.Seed, 0), points: points, busy: make(map[spot]time.Duration)}
	p.Faults = nil
	calm := p.Duration / 10
	for at := calm; len(kinds) > 0; {
		if at += time.Duration(g.ExpFloat64() * float64(p.TTL) * 2 / 3); at >= p.Duration-calm {
			break
		}
		if f := (Fault{At: at, Kind: Pick(g.Dice, kinds...)}); g.place(&f) {
			p.Faults = append(p.Faults, f)
		}
	}
	return p
}

type generator struct {
	Dice
	p      Plan
	points bool
	busy   map[spot]time.Duration // until when a fault has it
}

// spot is a client, or a node's "server", "network" or "vote".
type spot struct {
	what   string
	number int
}

// place draws the rest of a fault, and says whether there is room for it.
func (g *generator) place(f *Fault) bool {
	t, ttl := traits[f.Kind], g.p.TTL
	if !t.instant {
		f.For = g.Between(ttl/20, ttl*5/4)
	}
	switch f.Kind {
	case Slow:
		f.By = g.Between(ttl/400, ttl/10)
	case Jump:
		f.By = g.Between(-ttl, 2*ttl)
	case EndpointFailover:
		f.By = g.Upto(ttl / 2)
	case Sleep:
		*f = g.Nap(f.At, ttl)
		return true
	case SetMaxTTL: // never below the TTL of a client
		f.By = g.Between(g.p.Least(), 2*g.p.Least())
		if g.p.LongTTL > 0 && f.By >= g.p.LongTTL { // Long locks have to stay long.
			f.By = g.p.Least()
		}
		return true
	}
	if !t.client {
		careless := g.IntN(8) == 0
		if g.points && t.silent && !t.hosted && !careless && g.IntN(3) == 0 {
			return g.atPoint(f)
		}
		return g.onNodes(f, careless)
	}
	f.Client = 1 + g.IntN(g.p.Clients)
	if g.busy[spot{"client", f.Client}] > f.At {
		return false
	}
	if t.from {
		f.Nodes = g.some(g.p.Nodes)
	}
	g.busy[spot{"client", f.Client}] = f.At + f.For + ttl/4
	return true
}

func (g *generator) onNodes(f *Fault, careless bool) bool {
	t := traits[f.Kind]
	count := 1
	what := "server"
	if t.network {
		what = "network"
	}
	if careless {
		count = 1 + g.IntN(g.p.Nodes)
	} else if g.IntN(4) == 0 {
		count = 2
	}
	for _, n := range g.Order(g.p.Nodes) {
		needed := !careless && (t.silent || t.forgets) && g.free("vote", f.At) <= g.p.Nodes/2+1
		if len(f.Nodes) < count && g.busy[spot{what, n}] <= f.At && !needed {
			f.Nodes = Sorted(append(f.Nodes, n))
			g.busy[spot{what, n}] = f.At + f.length() + g.p.TTL/50 // its end takes a moment
			g.hush(n, f)
		}
	}
	placed := len(f.Nodes) > 0
	// Half of the resets and closes break a connection in the middle of a request.
	if d := NewDice(g.p.Seed, uint64(f.At)); (f.Kind == Reset || f.Kind == Close) && g.points && d.IntN(2) > 0 {
		f.Nodes, f.On = nil, &Point{Op: Pick(d, Acquire, Extend, Release), After: true, Vote: 1 + d.IntN(g.p.Nodes)}
	}
	return placed
}

// atPoint has a fault hit whichever node reaches a point. Which one is not known, so all
// are counted as busy meanwhile: no two faults shall meet on one node.
func (g *generator) atPoint(f *Fault) bool {
	if g.free("server", f.At) < g.p.Nodes || g.free("network", f.At) < g.p.Nodes {
		return false
	}
	f.On = &Point{After: g.IntN(2) == 0, Vote: 1 + g.IntN(g.p.Nodes)}
	f.On.Op = Pick(g.Dice, Extend, Release, Acquire, Acquire, Acquire, Acquire)
	end := f.At + g.p.TTL/2 + f.For // it is hit soon after it is armed, or not at all
	for n := 1; n <= g.p.Nodes; n++ {
		g.busy[spot{"server", n}], g.busy[spot{"network", n}] = end, end
	}
	g.hush(1+g.IntN(g.p.Nodes), f)
	return true
}

// hush notes until when a fault keeps node n from voting.
func (g *generator) hush(n int, f *Fault) {
	until := f.At
	if traits[f.Kind].silent {
		until += f.length()
	}
	if f.Kind.Forgets() {
		until += g.p.MaxTTL
	}
	g.busy[spot{"vote", n}] = max(g.busy[spot{"vote", n}], until)
}

// free is of how many nodes no fault has that spot at a time.
func (g *generator) free(what string, at time.Duration) (nodes int) {
	for n := 1; n <= g.p.Nodes; n++ {
		if g.busy[spot{what, n}] <= at {
			nodes++
		}
	}
	return nodes
}
