package chaos_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/bubble"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/sim"
)

// The plans with TTLs of 1 s, 10 s and 5 min show something only if clients of each get locks
// after the restarts, and if the nodes that forgot vote again: in the first cut there is no
// majority without them.
func TestEveryTTLGetsLocks(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		t.Run(tier, func(t *testing.T) {
			text, err := os.ReadFile("testdata/plans/" + tier + "-ttls.plan")
			if err != nil {
				t.Fatal(err)
			}
			p, err := fault.ParsePlan(string(text))
			if err != nil {
				t.Fatal(err)
			}
			var records []history.Record // TestPlans judges them
			if tier == "sim" {
				records = sim.Run(t, p).Records
			} else {
				records = bubble.Run(t, p).Records
			}
			first := func(kind fault.Kind) fault.Fault {
				return p.Faults[slices.IndexFunc(p.Faults, func(f fault.Fault) bool { return f.Kind == kind })]
			}
			emptied, cut := first(fault.KillEmpty), first(fault.Cut)
			byTTL, inCut := map[time.Duration]int{}, 0
			for _, h := range records {
				if h.Kind == history.Hold && h.Call > emptied.At {
					byTTL[p.TTLOf(h.Client)]++
					if h.Call > cut.At && h.Return < cut.At+cut.For {
						inCut++
					}
				}
			}
			t.Logf("locks after the restarts: %v, %d of them in the cut", byTTL, inCut)
			if byTTL[time.Second] == 0 || byTTL[10*time.Second] == 0 || byTTL[5*time.Minute] == 0 || inCut == 0 {
				t.Error("none of these may be 0")
			}
		})
	}
}
