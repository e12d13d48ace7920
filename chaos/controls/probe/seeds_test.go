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
	firstSeed = flag.Uint64("from", 0, "its first seed")
	seedCount = flag.Uint64("seeds", math.MaxUint32, "how many seeds it plays at most")
)

// TestSeeds plays the plans of a tier as they are, and prints the first violation for package controls to read.
func TestSeeds(t *testing.T) {
	if *tier == "" {
		t.Skip("package controls runs this with a flaw: see TestRandomPlansFindUndoneFixes")
	}
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		played := sim.Run(t, planOfSeed(*tier, seed))
		if played.Err != nil {
			t.Fatalf("seed %d: %v", seed, played.Err)
		}
		for _, result := range check.Records(played.Header, played.Records, check.Tally{}).Results {
			if !result.Waived && result.Verdict == check.False {
				fmt.Printf("%sseed %d, check %s: %.300s\n", controls.Mark, seed, result.Name, result.Findings[0].Text)
				return
			}
		}
	}
}
