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

// In each row, a released lease is back on all three nodes. The audit must report it, unless a single backup caught it
// during its acquisition and the restores may have erased its tombstones.
func TestAuditOfLeaseThatReappears(t *testing.T) {
	const value = "v:locker-1"
	for title, c := range map[string]struct {
		listedOn, restored []int
		// isHeld is true if the caller already held the lease when the backups were taken.
		isHeld, wantLeftover bool
	}{
		"backup during the acquisition":  {listedOn: []int{1}, restored: []int{3, 2, 1}},
		"backup before the acquisition":  {restored: []int{3, 2, 1}, wantLeftover: true},
		"backup late in the acquisition": {listedOn: []int{1, 2}, restored: []int{3, 2, 1}, wantLeftover: true},
		"backup during the hold":         {listedOn: []int{1, 2, 3}, restored: []int{3, 2, 1}, isHeld: true, wantLeftover: true},
		"backup during the release":      {listedOn: []int{1}, restored: []int{3, 2, 1}, isHeld: true, wantLeftover: true},
		"only other nodes are restored":  {listedOn: []int{1}, restored: []int{3, 2}, wantLeftover: true},
		"a node is never restored":       {listedOn: []int{1}, restored: []int{2, 1}, wantLeftover: true},
		"another node is restored last":  {listedOn: []int{1}, restored: []int{2, 1, 3}, wantLeftover: true},
		"only a minority is restored":    {listedOn: []int{1}, restored: []int{1}, wantLeftover: true},
	} {
		plan := fault.Plan{Nodes: 3, Leases: true}
		for i, number := range c.restored {
			plan.Faults = append(plan.Faults, fault.Fault{At: time.Duration(i) * time.Minute, Kind: fault.Restore, Nodes: []int{number}})
		}
		w := newWorld(plan)
		w.log = history.NewLog(nil)
		owner := newLedger(1, time.Second)
		w.lockers = []*locker{{ledger: owner}}
		if c.isHeld {
			owner.recordHold(fakeLock{value: value}, history.Record{})
		}
		for _, number := range c.listedOn {
			w.recordBackup(number, []string{value})
		}
		owner.recordHold(fakeLock{value: value}, history.Record{Freed: 1, How: history.Released})

		state := redlock.State{Nodes: make([]redlock.NodeState, plan.Nodes)}
		for i := range state.Nodes {
			state.Nodes[i].Value = value
		}
		w.recordViolations(state)
		if got := w.log.Records(); (len(got) > 0) != c.wantLeftover {
			t.Errorf("%s: got the leftovers %+v", title, got)
		}
	}
}

// Both tiers must read the values of a backup in the form in which the ledgers know them.
func TestBackupsRecordTheirLeases(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		synctest.Test(t, func(t *testing.T) {
			p := exclusiveLeasePlan(tier)
			p.Namespace = "shop:"
			p.Duration = p.TTL / 2
			p.Faults = nil
			p = fault.With(p,
				fault.Fault{At: p.TTL / 4, Kind: fault.Backup, Nodes: []int{1}},
				fault.Fault{At: p.TTL / 3, For: p.TTL / 8, Kind: fault.Restore, Nodes: []int{1}})
			w := newWorld(p)
			if _, err := w.run(); err != nil {
				t.Fatal(err)
			}
			if len(w.backups[1]) == 0 {
				t.Errorf("%s: the backup lists no lease", tier)
			}
			for value := range w.backups[1] {
				if !slices.ContainsFunc(w.lockers, func(l *locker) bool { return l.ledger.requested[value] }) {
					t.Errorf("%s: no Locker has requested %q", tier, value)
				}
			}
		})
	}
}
