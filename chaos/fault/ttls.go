package fault

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// TTLOf is the TTL of a process of clients, from 1. Process 0 is the suite's own.
func (p Plan) TTLOf(process int) time.Duration {
	if process == 0 || len(p.TTLs) == 0 {
		return p.TTL
	}
	return p.TTLs[(process-1)%len(p.TTLs)]
}

// Least is the least quarantine.
func (p Plan) Least() time.Duration { return cmp.Or(p.MinQuarantine, p.MaxTTL, p.TTL) }

// Longest is the highest MaxTTL that the fleet ever has.
func (p Plan) Longest() time.Duration {
	most := max(p.TTL, p.MaxTTL)
	for _, f := range p.Faults {
		if f.Kind == SetMaxTTL {
			most = max(most, f.By)
		}
	}
	return most
}

// WithTTLs makes of some plans one whose clients have different TTLs, while an operator
// moves the MaxTTL among them and nodes come back from a backup, or empty. Only a minority
// loses data: beyond that, locks above the least quarantine are not safe. It takes no number
// of those that other faults are drawn from, so that the other seeds keep their plans.
func (p Plan) WithTTLs() Plan {
	r := rand.New(rand.NewPCG(p.Seed, 17))
	if r.IntN(6) > 0 || p.Rest > 0 { // faults are timed for the rest, which would move
		return p
	}
	between := func(from, to time.Duration) time.Duration { return from + time.Duration(r.Int64N(int64(to-from))) }
	long := time.Duration(3+r.IntN(4)) * p.TTL
	ttls := []time.Duration{p.TTL, 2 * p.TTL, long}
	for _, i := range r.Perm(len(ttls)) {
		p.TTLs = append(p.TTLs, ttls[i])
	}
	p.MaxTTL, p.MinQuarantine, p.Share, p.Duration = ttls[r.IntN(3)], p.TTL, 1, p.Duration+long
	few := r.Perm(p.Nodes)[:(p.Nodes-1)/2]
	p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f Fault) bool {
		loses := f.Kind.Forgets() && (f.Kind != KillKeep || p.Persist == "none")
		meets := f.On != nil || slices.ContainsFunc(f.Nodes, func(n int) bool { return slices.Contains(few, n-1) })
		return loses || meets && !f.Kind.OfClient() && !f.Kind.OfNetwork()
	})
	for _, n := range few {
		at := between(p.Duration/5, p.Duration*2/3)
		p.Faults = append(p.Faults, Fault{At: between(at/10, at*9/10), Kind: Backup, Nodes: []int{n + 1}},
			Fault{At: at, For: between(p.TTL/20, p.TTL/2), Kind: []Kind{Restore, Restore, KillEmpty}[r.IntN(3)], Nodes: []int{n + 1}})
	}
	to := []time.Duration{long, ttls[r.IntN(2)]}
	if p.MaxTTL == long {
		slices.Reverse(to)
	}
	p.Faults = append(p.Faults, Fault{At: between(p.Duration/20, p.Duration/3), Kind: SetMaxTTL, By: to[0]},
		Fault{At: between(p.Duration/3, p.Duration*2/3), Kind: SetMaxTTL, By: to[1]})
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return p
}
