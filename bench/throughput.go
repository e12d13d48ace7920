package main

import (
	"slices"

	"github.com/quorumlock/redlock/redlock"
)

// throughputGroup is a set of rows that are interleaved on the same servers and compared with one of them.
type throughputGroup struct {
	candidates []candidate
	baseline   string
}

var throughputGroups = []throughputGroup{
	{
		candidates: singleNodeCandidates,
		baseline:   singleNodeBaselineName,
	},
	{
		candidates: append([]candidate{
			{"`redlock`", 5, redlockOpener()},
			{"`redlock`, no guard, no tokens", 5, redlockOpener(redlock.WithoutRestartGuard(), redlock.WithoutFencing())},
			{"redsync", 5, redsyncOpener(tunedClients)},
			{baselineName, 5, redsyncOpener(tunedClients, failFast)},
		}, bareCandidates(5)...),
		baseline: baselineName,
	},
}

// throughputSuite measures uncontended lock/unlock cycles per second and their CPU time.
func throughputSuite(r *run) {
	for _, group := range throughputGroups {
		group.measure(r)
	}
	r.note("Uncontended lock/unlock cycles per second, on five nodes unless stated otherwise. Values in parentheses "+
		"are ratios to a baseline in the same round: redislock on one node, and redsync with fail-fast on five. "+
		"CPU time and allocations are per cycle. %s", r.setupNote())
}

// measure fills the rows that --rows selects. It adds their baseline, which the ratios need.
func (g throughputGroup) measure(r *run) {
	isSelected := func(c candidate) bool { return r.selects(c.name) }
	isBaseline := func(c candidate) bool { return c.name == g.baseline }
	if !slices.ContainsFunc(g.candidates, isSelected) {
		return
	}
	candidates := slices.DeleteFunc(slices.Clone(g.candidates), func(c candidate) bool { return !isSelected(c) && !isBaseline(c) })
	baseline := slices.IndexFunc(candidates, isBaseline)
	report := func(workers int, all []series) {
		column := plural(workers, "goroutines")
		for i, s := range all {
			row := candidates[i].name
			rate := numbers{"rate": s.median("rate"), "ratio": s.ratio("rate", all[baseline]), "failed": s.sum("failed")}
			r.set(row, column, rateAndRatio, rate)
			cpu := s.medians("cpu_us", "servers_us", "allocs", "bytes")
			r.set(row, column+": CPU", "${cpu_us.0} + ${servers_us.0} µs[, ${allocs.0} allocations]", cpu)
		}
	}
	r.compare(candidates, []int{1, 8, 64, 256}, report)
}
