package fault

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// Whole are the kinds but for those that part a client from some nodes, which
// WithParts adds, and those that WithTTLs adds.
func Whole(kinds []Kind) []Kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k Kind) bool { return traits[k].from || traits[k].mixed })
}

// WithParts parts clients from nodes that others reach, in some plans: one of them
// for a while, or all of them at the same time, each from other nodes than the one
// before (a ring, in which no two see the same majority). It takes no number of
// those that other faults are drawn from, so that a seed keeps these.
func (p Plan) WithParts() Plan {
	r := rand.New(rand.NewPCG(p.Seed, 7))
	between := func(from, to time.Duration) time.Duration { return from + time.Duration(r.Int64N(int64(to-from))) }
	var parts []Fault
	switch r.IntN(6) {
	case 0:
		few := max(1, (p.Nodes-1)/2)
		f := Fault{At: between(p.Duration/10, p.Duration/2), For: between(p.TTL/4, 2*p.TTL), Kind: Part}
		for client := range p.Clients {
			f.Client, f.Nodes = client+1, nil
			for i := range few {
				f.Nodes = append(f.Nodes, 1+(client+i)%p.Nodes)
			}
			slices.Sort(f.Nodes)
			f.At += time.Duration(1 + r.IntN(1000)) // no two at the same moment
			parts = append(parts, f)
		}
	case 1, 2:
		for range 1 + r.IntN(3) {
			parts = append(parts, Fault{At: between(p.Duration/10, p.Duration*9/10), For: between(p.TTL/10, 2*p.TTL),
				Kind: []Kind{Part, PartIn, PartOut}[r.IntN(3)], Client: 1 + r.IntN(p.Clients), Nodes: some(r, p.Nodes)})
		}
	}
	p.Faults = append(slices.Clone(p.Faults), parts...)
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return p
}

// some are one node or more out of n, in their order.
func some(r *rand.Rand, n int) []int {
	nodes := r.Perm(n)[:1+r.IntN(n)]
	for i := range nodes {
		nodes[i]++
	}
	slices.Sort(nodes)
	return nodes
}
