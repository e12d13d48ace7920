package sim

import (
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// All nodes go back to a time before some releases. No lock can know of those, so their leases are no leftovers.
func TestAuditExcusesReleasesThatAllNodesLost(t *testing.T) {
	defer alone()()
	synctest.Test(t, func(t *testing.T) {
		p := LeasePlan("sim", 6).WithWork("")
		p.Nodes = 3
		p.Duration = p.TTL
		p.Faults = nil
		all := []int{1, 2, 3}
		p = fault.With(p,
			fault.Fault{At: p.TTL / 4, Kind: fault.Backup, Nodes: all},
			fault.Fault{At: p.TTL / 2, For: p.TTL / 8, Kind: fault.Restore, Nodes: all})
		w := newWorld(p)
		if _, err := w.run(); err != nil {
			t.Fatal(err)
		}
		for _, r := range w.log.Records() {
			if r.Kind == history.Leftover {
				t.Errorf("%s: %s", r.Name, r.Text)
			}
		}
	})
}

// That excuse must not blind the audit in the plans that seeds give.
func TestLeasePlansUndoNoRelease(t *testing.T) {
	for seed := uint64(6); seed < 1000; seed += 10 {
		if p := LeasePlan("sim", seed); mayUndoReleases(p) {
			t.Fatalf("a release may be undone in:\n%v", p)
		}
	}
}
