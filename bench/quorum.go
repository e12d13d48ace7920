package main

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlocktest"
)

// quorumCandidates are the rows of the table and the chart. The first is the baseline of the ratios.
var quorumCandidates = []candidate{
	{"plain `SET NX`", 1, withCancellableContext(plainLock)},
	{"redislock", 1, withCancellableContext(openDefaultRedislock)},
	{"redsync", 1, typicalRedsync()},
	{"`redlock`", 1, typicalRedlock},
	{"redsync", 3, typicalRedsync()},
	{"redsync, fail-fast", 3, typicalRedsync(failFast)},
	{"`redlock`", 3, typicalRedlock},
	{"redsync", 5, typicalRedsync()},
	{"redsync, fail-fast", 5, typicalRedsync(failFast)},
	{"`redlock`", 5, typicalRedlock},
}

var (
	quorumCallers = []int{1, 2, 4, 8, 64}
	// chartCallers are the columns that fit into the chart.
	chartCallers = []int{1, 4, 64}
)

// quorumSuite compares locks on one, three and five nodes with a plain lock on one node.
func quorumSuite(r *run) {
	rowName := func(c candidate) string { return plural(c.nodes, "nodes") + ": " + c.name }
	for _, c := range quorumCandidates {
		minority := (c.nodes - 1) / 2
		r.set(rowName(c), "node failures tolerated", "${tolerated.0}", numbers{"tolerated": float64(minority)})
	}
	var panels []chartPanel
	r.compare(quorumCandidates, quorumCallers, func(callers int, all []series) {
		column := plural(callers, "callers")
		panel := chartPanel{title: column}
		for i, s := range all {
			row := rowName(quorumCandidates[i])
			n := s.medians("rate", "p50", "p99")
			n["ratio"] = s.ratio("rate", all[0])
			n["failed"] = s.sum("failed")
			r.set(row, column, "${rate.0} (${ratio.2})<br>$p50 / $p99 ms|${failed.0} failed", n)
			panel.rates = append(panel.rates, n.get("rate"))
		}
		if slices.Contains(chartCallers, callers) {
			panels = append(panels, panel)
		}
	})
	r.note("Each cell shows uncontended lock/unlock cycles per second, the ratio to the plain lock in the same round "+
		"in parentheses, and p50 / p99 cycle latency. All rows use default go-redis clients and a cancellable "+
		"context. %s", r.setupNote())
	if r.chartFile != "" {
		abortOnError(os.WriteFile(r.chartFile, []byte(drawChart(quorumCandidates, panels)), 0o644))
	}
}

// compareAndDelete releases a plain lock only if the caller still holds it.
const compareAndDelete = `if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0`

// plainLock is SET NX with a random value and an expiry, on the first node. It does not wait for a holder.
func plainLock(fleet *redlocktest.Fleet) subject {
	client := redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr()})
	release := redis.NewScript(compareAndDelete)
	lock := func(ctx context.Context, name string) (unlocker, error) {
		value := rand.Text()
		acquired, err := client.SetNX(ctx, name, value, 10*time.Second).Result()
		if err != nil {
			return nil, err
		}
		if !acquired {
			return nil, errors.New("the lock is held")
		}
		return func(ctx context.Context) error { return release.Run(ctx, client, []string{name}, value).Err() }, nil
	}
	return subject{lock: lock, close: func() { _ = client.Close() }}
}
