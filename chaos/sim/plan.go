package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// Plan makes the plan of a seed: mostly five nodes, a TTL of some hundred
// milliseconds, and a few kinds of faults out of all that can be simulated.
func Plan(seed uint64) fault.Plan {
	r := rand.New(rand.NewPCG(seed, 2))
	ttl := time.Duration(200+r.IntN(300)) * time.Millisecond
	p := fault.Plan{
		Tier: "sim", Seed: seed, Nodes: [...]int{5, 5, 5, 5, 3, 3, 4, 7}[r.IntN(8)],
		Clients: 3 + r.IntN(4), Names: 1 + r.IntN(2),
		TTL: ttl, MaxTTL: ttl, Drift: 0.01, Duration: 6 * ttl,
		Persist: [...]string{"none", "everysec", "always"}[r.IntN(3)], Guard: true, Fencing: true,
	}
	if r.IntN(4) == 0 {
		p.MaxTTL += time.Duration(r.Int64N(int64(ttl)))
	}
	// Machines sleep in plans of their own: see suspended. A jump of a clock voids C1.
	kinds := slices.DeleteFunc(fault.Whole(Kinds()), func(k fault.Kind) bool { return k == fault.Sleep })
	if r.IntN(2) > 0 {
		kinds = slices.DeleteFunc(kinds, func(k fault.Kind) bool { return k == fault.Jump })
	}
	forgets := fault.Kind.Forgets
	theme := r.IntN(8)
	switch theme {
	case 0, 1: // clocks are off by hours, and no node forgets
		kinds = slices.DeleteFunc(kinds, forgets)
	case 2: // … and one does, between two outages of others
		p.Names, p.MaxTTL = 4+r.IntN(8), ttl // few locks a name, so that not every node knows of the last
		p.Faults = inTurn(p, r)
	}
	if theme != 2 {
		r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
		p = fault.Generate(p, kinds[:2+r.IntN(len(kinds)-1)], true)
	}
	if r.IntN(2) == 0 {
		p = p.WithRates()
	}
	if !orderly(&p) { // there tokens depend on who can be asked
		p = p.WithParts()
	}
	return varied(p.WithWork(fault.DrawWork(seed, fault.Works()))).WithTTLs()
}

// inTurn silences a minority, lets one of the others forget, and when that has
// caught up silences a minority of others still. A lock that was granted before
// by the first majority is known to none of those that may grant the next, but
// to the one that forgot: only its floor keeps its tokens above.
func inTurn(p fault.Plan, r *rand.Rand) []fault.Fault {
	nodes := r.Perm(p.Nodes)
	for i := range nodes {
		nodes[i]++
	}
	few := (p.Nodes - 1) / 2
	silence := func(at, length time.Duration, nodes []int) fault.Fault {
		kinds := []fault.Kind{fault.Cut, fault.CutIn, fault.Pause}
		return fault.Fault{At: at, For: length, Kind: kinds[r.IntN(len(kinds))], Nodes: slices.Sorted(slices.Values(nodes))}
	}
	forget := fault.Fault{Kind: []fault.Kind{fault.KillEmpty, fault.KillKeep, fault.PowerLoss, fault.Flush}[r.IntN(4)], Nodes: nodes[few : few+1]}
	forget.At = p.TTL*8/5 + time.Duration(r.Int64N(int64(p.TTL/4)))
	if !forget.Kind.Instant() {
		forget.For = p.TTL/20 + time.Duration(r.Int64N(int64(p.TTL/2)))
	}
	first := p.TTL/2 + time.Duration(r.Int64N(int64(p.TTL/2)))
	again := forget.At + forget.For + p.MaxTTL + p.TTL/2
	return []fault.Fault{silence(first, forget.At-first, nodes[:few]), forget,
		silence(again, time.Duration(r.Int64N(int64(p.TTL)))+p.TTL/2, nodes[few+1:2*few+1])}
}

// steady says whether a majority of the nodes is never harmed, nor a client's way to any.
func steady(p *fault.Plan) bool {
	hit := make(map[int]bool)
	for _, f := range p.Faults {
		if f.On != nil || f.Kind.OfClient() && f.Nodes != nil {
			return false
		}
		for _, n := range f.Nodes {
			hit[n] = true
		}
	}
	return p.Nodes-len(hit) > p.Nodes/2
}

// orderly says whether nodes forget one at a time, and all others can be asked
// for their tokens when the quarantine of that one ends.
func orderly(p *fault.Plan) bool {
	var from, until time.Duration // that time
	var silent time.Duration      // when the last fault of another kind ends
	for _, f := range p.Faults {
		switch {
		case f.Kind.OfClient() && f.Nodes != nil, f.Kind == fault.SetMaxTTL, len(p.TTLs) > 0:
			return false
		case f.Kind.OfClient():
		case f.On != nil, f.Kind == fault.Jump, f.Kind == fault.Failover:
			return false
		case f.Kind.Forgets():
			if len(f.Nodes) > 1 || f.At < until {
				return false
			}
			from, until = f.At+p.MaxTTL*9/10, f.At+f.For+p.MaxTTL+p.TTL/2
			if silent > from {
				return false
			}
		case f.At < until && f.At+f.For > from:
			return false
		default:
			silent = max(silent, f.At+f.For)
		}
	}
	return true
}
