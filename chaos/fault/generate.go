package fault

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Dice is a random number generator for one part of a plan. Each part uses its own generator, so adding or changing a
// part does not affect the values that a seed produces for the others.
type Dice struct{ *rand.Rand }

// NewDice returns the generator for the given seed and plan part.
func NewDice(seed, part uint64) Dice { return Dice{rand.New(rand.NewPCG(seed, part))} }

// Upto returns a random duration in [0, most).
func (d Dice) Upto(most time.Duration) time.Duration { return time.Duration(d.Int64N(int64(most))) }

// Between returns a random duration in [from, to).
func (d Dice) Between(from, to time.Duration) time.Duration { return from + d.Upto(to-from) }

// OneIn returns true with probability 1/n.
func (d Dice) OneIn(n int) bool { return d.IntN(n) == 0 }

// Order returns the nodes 1 to n in random order.
func (d Dice) Order(n int) []int {
	nodes := d.Perm(n)
	for i := range nodes {
		nodes[i]++
	}
	return nodes
}

// randomNodes returns a random, sorted subset of the nodes 1 to n that is not empty.
func (d Dice) randomNodes(n int) []int { return Sorted(d.Order(n)[:1+d.IntN(n)]) }

// Nap returns a Sleep fault that may be shorter or longer than the TTL. It always lasts more than 50 ms, because a real
// machine needs longer than that to wake and the library ignores shorter suspensions.
func (d Dice) Nap(at, ttl time.Duration) Fault {
	return Fault{At: at, Kind: Sleep, By: 60*time.Millisecond + d.Upto(3*ttl)}
}

// Pick returns one of the choices at random.
func Pick[T any](d Dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// Sorted returns a sorted copy of nodes, for use as Fault.Nodes.
func Sorted(nodes []int) []int { return slices.Sorted(slices.Values(nodes)) }

// Generate returns p with its faults replaced by random faults of the given kinds. The faults are derived from p.Seed,
// so the same arguments always produce the same plan. If points is true, some faults are triggered by failpoints. No
// fault is scheduled in the first or last tenth of the plan's duration.
//
// Most faults preserve a quorum, because no locks can be acquired or tested without one. One in eight node faults is
// allowed to break the quorum. On the nodes tier with fewer than three nodes, the proportion is one in three.
func Generate(p Plan, kinds []Kind, points bool) Plan {
	g := &generator{plan: p, Dice: NewDice(p.Seed, 0), points: points, busyUntil: make(map[resource]time.Duration)}
	p.Faults = nil
	margin := p.Duration / 10
	for at := margin; len(kinds) > 0; {
		at += time.Duration(g.ExpFloat64() * float64(p.TTL) * 2 / 3)
		if at >= p.Duration-margin {
			break
		}
		if f := (Fault{At: at, Kind: Pick(g.Dice, kinds...)}); g.place(&f) {
			p.Faults = append(p.Faults, f)
		}
	}
	return p
}

// generator generates faults in chronological order. It tracks which resources the earlier faults occupy, so that it
// can avoid conflicting faults and preserve a quorum.
type generator struct {
	Dice
	plan   Plan
	points bool
	// busyUntil holds the time until which a fault occupies each resource.
	busyUntil map[resource]time.Duration
}

// resource is something that a fault occupies: a "client", or the "server", "network" or "vote" of a node.
type resource struct {
	kind   string
	number int
}

// place fills in the remaining fields of a fault, and reports whether the resources that the fault needs are free.
func (g *generator) place(f *Fault) bool {
	t, ttl := traits[f.Kind], g.plan.TTL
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
	case SetMaxTTL:
		// The MaxTTL must never fall below the TTL of a client.
		f.By = g.Between(g.plan.Least(), 2*g.plan.Least())
		if g.plan.LongTTL > 0 && f.By >= g.plan.LongTTL { // Long locks have to stay long.
			f.By = g.plan.Least()
		}
		return true
	}
	if !t.client {
		mayBreakQuorum := g.mayBreakQuorum()
		if g.points && t.silent && !t.hosted && !mayBreakQuorum && g.IntN(3) == 0 {
			return g.assignFailpoint(f)
		}
		return g.assignNodes(f, mayBreakQuorum)
	}
	f.Client = 1 + g.IntN(g.plan.Clients)
	if g.busyUntil[resource{"client", f.Client}] > f.At {
		return false
	}
	if t.partition {
		f.Nodes = g.randomNodes(g.plan.Nodes)
	}
	g.busyUntil[resource{"client", f.Client}] = f.At + f.For + ttl/4
	return true
}

// mayBreakQuorum decides at random whether a fault may leave fewer than a majority of the nodes voting.
func (g *generator) mayBreakQuorum() bool {
	// One or two nodes cannot spare a vote, so these are the only faults that stop or erase such a node. Attack and
	// Judge need more of them, because they run a single random plan by default.
	if g.plan.Tier == "nodes" && g.plan.Nodes < 3 {
		return g.OneIn(3)
	}
	return g.OneIn(8)
}

// assignNodes selects the nodes that a fault affects and marks them busy. It reports whether any node was available.
func (g *generator) assignNodes(f *Fault, mayBreakQuorum bool) bool {
	t := traits[f.Kind]
	count := 1
	kind := "server"
	if t.network {
		kind = "network"
	}
	if mayBreakQuorum {
		count = 1 + g.IntN(g.plan.Nodes)
	} else if g.IntN(4) == 0 {
		count = 2
	}
	for _, n := range g.Order(g.plan.Nodes) {
		neededForQuorum := !mayBreakQuorum && (t.silent || t.forgets) && g.countFree("vote", f.At) <= g.plan.Nodes/2+1
		if len(f.Nodes) < count && g.busyUntil[resource{kind, n}] <= f.At && !neededForQuorum {
			f.Nodes = Sorted(append(f.Nodes, n))
			// The margin allows for the time that healing the fault takes.
			g.busyUntil[resource{kind, n}] = f.At + f.length() + g.plan.TTL/50
			g.markNotVoting(n, f)
		}
	}
	placed := len(f.Nodes) > 0
	// Half of the resets and closes break a connection in the middle of a request.
	if d := NewDice(g.plan.Seed, uint64(f.At)); (f.Kind == Reset || f.Kind == Close) && g.points && d.IntN(2) > 0 {
		f.Nodes, f.On = nil, &Point{Op: Pick(d, Acquire, Extend, Release), After: true, Vote: 1 + d.IntN(g.plan.Nodes)}
	}
	return placed
}

// assignFailpoint attaches a fault to a random failpoint. The node that will reach the failpoint is unknown, so all
// nodes are marked busy to keep two faults from hitting the same node.
func (g *generator) assignFailpoint(f *Fault) bool {
	if g.countFree("server", f.At) < g.plan.Nodes || g.countFree("network", f.At) < g.plan.Nodes {
		return false
	}
	f.On = &Point{After: g.IntN(2) == 0, Vote: 1 + g.IntN(g.plan.Nodes)}
	f.On.Op = Pick(g.Dice, Extend, Release, Acquire, Acquire, Acquire, Acquire)
	// A failpoint triggers soon after it is armed, or not at all.
	end := f.At + g.plan.TTL/2 + f.For
	for n := 1; n <= g.plan.Nodes; n++ {
		g.busyUntil[resource{"server", n}], g.busyUntil[resource{"network", n}] = end, end
	}
	g.markNotVoting(1+g.IntN(g.plan.Nodes), f)
	return true
}

// markNotVoting records until when a fault keeps node n from voting.
func (g *generator) markNotVoting(n int, f *Fault) {
	until := f.At
	if traits[f.Kind].silent {
		until += f.length()
	}
	if f.Kind.Forgets() {
		until += g.plan.MaxTTL
	}
	g.busyUntil[resource{"vote", n}] = max(g.busyUntil[resource{"vote", n}], until)
}

// countFree returns the number of nodes whose resource of the given kind is free at a time.
func (g *generator) countFree(kind string, at time.Duration) (nodes int) {
	for n := 1; n <= g.plan.Nodes; n++ {
		if g.busyUntil[resource{kind, n}] <= at {
			nodes++
		}
	}
	return nodes
}
