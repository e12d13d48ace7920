package main

import (
	"slices"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// volatileLRU gives servers the eviction policy that is common on managed services.
var volatileLRU = redlocktest.Args("--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru")

// throughputGroup is a set of rows that are interleaved on the same servers and compared with one of them.
type throughputGroup struct {
	entrants      []entrant
	baseline      string
	serverOptions []redlocktest.Option
}

var throughputGroups = []throughputGroup{
	{
		entrants: []entrant{
			{"`redlock`, one node, `Do`", 1, typicalRedlock},
			{"redsync, one node", 1, typicalRedsync()},
		},
		baseline: "redsync, one node",
	},
	{
		entrants: []entrant{
			{"`redlock`, one node, `Do`, `volatile-lru`", 1, typicalRedlock},
			{"redsync, one node, `volatile-lru`", 1, typicalRedsync()},
		},
		baseline:      "redsync, one node, `volatile-lru`",
		serverOptions: []redlocktest.Option{volatileLRU},
	},
	{
		entrants: onOneNode,
		baseline: referenceOnOneNode,
	},
	{
		entrants: append([]entrant{
			{"`redlock`", 5, ours()},
			{"`redlock`, no guard, no tokens", 5, ours(redlock.WithoutRestartGuard(), redlock.WithoutFencing())},
			{"redsync", 5, rival(tuned)},
			{reference, 5, rival(tuned, failFast)},
		}, bare(5)...),
		baseline: reference,
	},
}

// throughput measures uncontended lock/unlock cycles per second and their CPU time.
func throughput(r *run) {
	for _, group := range throughputGroups {
		group.measure(r)
	}
	r.note("Uncontended lock/unlock cycles per second, on five nodes unless stated otherwise. Values in parentheses "+
		"are ratios to a baseline in the same round: redsync with default options for `Do`, redislock for the "+
		"other single-node rows, and redsync with fail-fast for five nodes. `Do` and its baseline use default "+
		"go-redis clients, a cancellable context and a blocking call. CPU time and allocations are per cycle. %s", r.where())
}

// measure fills the rows that --rows selects. It adds their baseline, which the ratios need.
func (g throughputGroup) measure(r *run) {
	isSelected := func(e entrant) bool { return r.selects(e.name) }
	isBaseline := func(e entrant) bool { return e.name == g.baseline }
	if !slices.ContainsFunc(g.entrants, isSelected) {
		return
	}
	entrants := slices.DeleteFunc(slices.Clone(g.entrants), func(e entrant) bool { return !isSelected(e) && !isBaseline(e) })
	baseline := slices.IndexFunc(entrants, isBaseline)
	report := func(workers int, all []series) {
		column := many(workers, "goroutines")
		for i, s := range all {
			row := entrants[i].name
			rate := numbers{"rate": s.median("rate"), "ratio": s.ratio("rate", all[baseline]), "failed": s.sum("failed")}
			r.set(row, column, rateAndRatio, rate)
			cpu := s.medians("cpu_us", "servers_us", "allocs", "bytes")
			r.set(row, column+": CPU", "${cpu_us.0} + ${servers_us.0} µs[, ${allocs.0} allocations]", cpu)
		}
	}
	r.race(entrants, []int{1, 8, 64, 256}, report, g.serverOptions...)
}
