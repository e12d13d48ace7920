package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/redlock"
)

// exclusiveLeasePlan returns a plan in which clients contend for exclusive leases of an hour, on three nodes.
func exclusiveLeasePlan(tier string) fault.Plan {
	return FindPlan(tier, 0, func(p fault.Plan) bool { return p.Leases && p.Nodes == 3 && !p.Routine }).WithWork("")
}

// All nodes are restored to a time before some releases. The library cannot know of those releases, so the leases that
// reappear do not count as leftovers.
func TestAuditToleratesReleasesThatAllNodesLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := exclusiveLeasePlan("sim")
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

// The audit of leftover leases is lenient if a plan's faults may undo releases. At least a third of the generated plans
// with leases must get the strict audit, including some plans that restore a backup.
func TestEnoughLeasePlansAreAuditedStrictly(t *testing.T) {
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
		t.Errorf("of %d plans with leases, only %d are audited strictly, %d of them with backups", all, strict, strictWithBackups)
	}
}

// A lease that the application no longer holds is still on all nodes. That is a leftover, unless a failover may have
// undone the replacement of this very value. The fault affects node 1 and ends after a minute.
func TestAuditOfReplacedValue(t *testing.T) {
	const value = "v:locker-1"
	for title, c := range map[string]struct {
		kind          fault.Kind
		nodes         int
		replaced      string
		replacedAfter time.Duration
		wantLeftover  bool
	}{
		"failover":                    {kind: fault.Failover, nodes: 1, replaced: value},
		"another value was replaced":  {kind: fault.Failover, nodes: 1, replaced: "w:locker-1", wantLeftover: true},
		"replaced after the failover": {kind: fault.Failover, nodes: 1, replaced: value, replacedAfter: time.Hour, wantLeftover: true},
		"failover of a minority":      {kind: fault.Failover, nodes: 3, replaced: value, wantLeftover: true},
		"no failover":                 {kind: fault.Slow, nodes: 1, replaced: value, wantLeftover: true},
	} {
		w := newWorld(fault.Plan{Nodes: c.nodes, Leases: true, Faults: []fault.Fault{{Kind: c.kind, For: time.Minute, Nodes: []int{1}}}})
		w.log = history.NewLog(nil)
		owner := newLedger(1, time.Second)
		owner.recordHold(fakeLock{value: value}, history.Record{})
		owner.replaced[c.replaced] = time.Now().Add(c.replacedAfter)
		w.lockers = []*locker{{ledger: owner}}
		w.recordViolations(redlock.State{Nodes: slices.Repeat([]redlock.NodeState{{Value: value}}, c.nodes)})
		if got := w.log.Records(); (len(got) > 0) != c.wantLeftover {
			t.Errorf("%s: got the leftovers %+v", title, got)
		}
	}
}
