package benchcmd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/test/load"
)

const (
	maxCallers = 64
	// maxRounds is the number of rounds into which --each is divided, unless they would be shorter than
	// minRoundDuration.
	maxRounds        = 5
	minRoundDuration = 100 * time.Millisecond
)

// callerCounts lists the numbers of concurrent callers that are compared.
var callerCounts = []int{1, 8, maxCallers}

// lockKind names a lock implementation.
type lockKind string

const (
	plainKind   lockKind = "plain"
	redlockKind lockKind = "redlock"
)

// setup describes one lock implementation on a set of nodes.
type setup struct {
	Lock  lockKind `json:"lock"`
	Nodes []string `json:"nodes"`
	// ToleratedFailures is the number of servers that may fail in addition to those that are already unavailable.
	ToleratedFailures int `json:"tolerated_failures"`
}

func (s setup) title() string {
	if s.Lock == plainKind {
		return "plain SET NX, 1 node"
	}
	return "redlock, " + display.Plural(len(s.Nodes), "node")
}

// comparisonRow is the result of one setup with one number of callers.
type comparisonRow struct {
	setup
	Callers int `json:"callers"`
	stats
	// Ratio is the throughput relative to the plain lock with the same number of callers.
	Ratio float64 `json:"ratio"`
}

// cycleFunc acquires and releases a lock that only this caller uses. It returns how long the acquisition took.
type cycleFunc func(ctx context.Context, caller int) (time.Duration, error)

// candidate is a setup that is ready to be measured.
type candidate struct {
	setup
	cycle cycleFunc
}

func newCandidate(kind lockKind, nodes []connect.Node, tolerated int, cycle cycleFunc) candidate {
	c := candidate{setup: setup{Lock: kind, ToleratedFailures: tolerated}, cycle: cycle}
	for _, n := range nodes {
		c.Nodes = append(c.Nodes, n.Name())
	}
	return c
}

// measure runs concurrent callers for a duration, and at least one cycle of each.
func (c candidate) measure(ctx context.Context, callers int, duration time.Duration) (stats, error) {
	sample, err := load.Run(callers, duration, func(caller int) (time.Duration, error) { return c.cycle(ctx, caller) })
	return statsOf(sample), cmp.Or(err, ctx.Err())
}

// compare adds the comparison to the report. The first candidate is the plain lock, and the last uses all nodes.
func (r *runner) compare(ctx context.Context, candidates []candidate) error {
	// The warm-up opens the connections and loads the scripts.
	for _, c := range candidates {
		if _, err := c.measure(ctx, maxCallers, 0); err != nil {
			return err
		}
	}
	for _, callers := range callerCounts {
		r.step++
		results, err := r.measureInterleaved(ctx, candidates, callers)
		if err != nil {
			return err
		}
		for i, result := range results {
			ratio := result.PerSecond / results[0].PerSecond
			r.report.Comparison = append(r.report.Comparison, comparisonRow{
				setup:   candidates[i].setup,
				Callers: callers,
				stats:   result.rounded(),
				Ratio:   math.Round(ratio*1000) / 1000,
			})
		}
		if callers == 1 {
			r.report.addRow("the first node alone, 1 at once", "", results[0])
		}
		r.report.addRow(fmt.Sprintf("a name each, %d at once", callers), "", results[len(results)-1])
	}
	return nil
}

// measureInterleaved returns the result of each candidate. The candidates take turns in short rounds, so that a change
// in background load affects them equally.
func (r *runner) measureInterleaved(ctx context.Context, candidates []candidate, callers int) ([]stats, error) {
	roundCount := max(1, int(min(r.flags.RowDuration/minRoundDuration, maxRounds)))
	roundDuration := r.flags.RowDuration / time.Duration(roundCount)
	roundsByCandidate := make([][]stats, len(candidates))
	for round := range roundCount {
		for i, c := range candidates {
			r.showStep(fmt.Sprintf("%s, round %d of %d: %s", display.Plural(callers, "caller"), round+1, roundCount, c.title()))
			result, err := c.measure(ctx, callers, roundDuration)
			if err != nil {
				return nil, err
			}
			roundsByCandidate[i] = append(roundsByCandidate[i], result)
		}
	}
	var results []stats
	for _, rounds := range roundsByCandidate {
		results = append(results, combineRounds(rounds))
	}
	return results, nil
}
