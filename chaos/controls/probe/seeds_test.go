package probe

import (
	"flag"
	"fmt"
	"math"
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/controls"
	"github.com/quorumlock/redlock/chaos/sim"
)

var (
	tier      = flag.String("tier", "", "the tier of TestSeeds: sim or stack")
	firstSeed = flag.Uint64("from", 0, "the first seed of TestSeeds")
	seedCount = flag.Uint64("seeds", math.MaxUint32, "the maximum number of seeds that TestSeeds runs")
)

// TestSeeds runs the unmodified plans of a tier, and prints the first violation for package controls to read.
func TestSeeds(t *testing.T) {
	if *tier == "" {
		t.Skip("package controls runs this with a bug: see TestRandomPlansFindUndoneFixes")
	}
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		outcome := sim.Run(t, planOfSeed(*tier, seed))
		if outcome.Err != nil {
			t.Fatalf("seed %d: %v", seed, outcome.Err)
		}
		for _, result := range check.Records(outcome.Header, outcome.Records, check.Tally{}).Results {
			if !result.Waived && result.Verdict == check.False {
				fmt.Printf("%sseed %d, check %s: %.300s\n", controls.Mark, seed, result.Name, result.Findings[0].Text)
				return
			}
		}
	}
}
