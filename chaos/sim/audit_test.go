package sim

import (
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// plainLeasePlan returns a plan in which clients contend for exclusive leases of an hour, on three nodes.
func plainLeasePlan(tier string) fault.Plan {
	return FindPlan(tier, 0, func(p fault.Plan) bool { return p.Leases && p.Nodes == 3 && !p.Routine }).WithWork("")
}

// All nodes are restored to a time before some releases. The library cannot know of those releases, so the leases that
// reappear do not count as leftovers.
func TestAuditExcusesReleasesThatAllNodesLost(t *testing.T) {
	defer limitProcessors()()
	synctest.Test(t, func(t *testing.T) {
		p := plainLeasePlan("sim")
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

// The audit is lenient if a plan may undo releases. That must not apply to too many random plans, nor to all plans with
// backups.
func TestManyLeasePlansUndoNoRelease(t *testing.T) {
	var all, strict, strictWithBackups int
	for seed := range uint64(1000) {
		p := SwarmPlan("sim", seed)
		if !p.Leases {
			continue
		}
		all++
		if mayUndoReleases(p) {
			continue
		}
		strict++
		if fault.Has(p, fault.Restore) {
			strictWithBackups++
		}
	}
	if strict < all/3 || strictWithBackups < all/40 {
		t.Errorf("of %d plans with leases, %d can undo no release, %d of them with backups", all, strict, strictWithBackups)
	}
}
