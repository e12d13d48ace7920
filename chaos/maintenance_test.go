package chaos

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// Held locks must survive routine restarts and stalls, and acquisitions may pause only briefly.
func TestMaintenanceInSimulatedTime(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for tier, plans := range map[Tier]int{Sim: seeds.ShortOrLong(18, 400), Stack: seeds.ShortOrLong(6, 60)} {
		n := cmp.Or(*seedCount, scaledPlanCount(plans))
		floors := check.Tally{Renewed: 6 * n, Refused: 20 * n, Writes: 6 * n, Faults: map[fault.Kind]int{fault.KillKeep: n / 2, fault.Pause: n / 10}}
		assertRunPassed(t, RunInTest(t, Config{Tier: tier, Seed: *firstSeed, Runs: n, Work: fault.MaintenanceWork, Dir: Dir(t), Floors: floors}))
	}
}

// With these seeds, a quarantine ends while another node is down, so there is no quorum until that node returns. The
// checkers must allow for this pause.
func TestMaintenancePlansAllowForACatchUpThatWaits(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for _, seed := range []uint64{146, 237} {
		assertRunPassed(t, RunInTest(t, Config{Tier: Sim, Seed: seed, Runs: 1, Work: fault.MaintenanceWork, Dir: Dir(t)}))
	}
}

// With this seed, three of five distant nodes are in quarantine, and each must copy the long locks before it votes.
func TestMaintenancePlansAllowForCopyingLongLocks(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	assertRunPassed(t, RunInTest(t, Config{Tier: Stack, Seed: 45, Runs: 1, Work: fault.MaintenanceWork, Dir: Dir(t)}))
}

// A generated maintenance plan survives a round trip through its text format. The seeds cover every routine fault of a
// tier, and Config.Faults restricts a plan to the requested kind.
func TestMaintenancePlans(t *testing.T) {
	for _, tier := range []Tier{Sim, Stack, Processes, Cluster, Sentinel} {
		cfg := Config{Tier: tier, Work: fault.MaintenanceWork}
		missing := slices.Clone(players[tier].maintenance.kinds)
		for seed := range uint64(100) {
			p, _ := cfg.plan(players[tier], seed)
			parsed, err := fault.ParsePlan(p.String())
			if err != nil || !reflect.DeepEqual(parsed, p) {
				t.Fatalf("%s, seed %d: %v: parsed\n%v\nwas\n%v", tier, seed, err, parsed, p)
			}
			missing = slices.DeleteFunc(missing, func(k fault.Kind) bool { return fault.Has(p, k) })
		}
		if len(missing) > 0 {
			t.Errorf("%s: no plan has %v", tier, missing)
		}
		for _, kind := range players[tier].maintenance.kinds {
			cfg.Faults = []fault.Kind{kind}
			p, _ := cfg.plan(players[tier], 1)
			if !fault.Has(p, kind) || fault.Has(p, Without(fault.Kinds(), kind)...) {
				t.Errorf("with only %s, the plan is\n%v", kind, p)
			}
		}
	}
}

// The sentinel tier runs maintenance plans unless another workload is requested. A plan represents Exclusive as "".
func TestPlansBehindSentinel(t *testing.T) {
	for work, want := range map[string]string{"": fault.MaintenanceWork, Exclusive: "", "shared": "shared"} {
		p, _ := Config{Tier: Sentinel, Work: work}.plan(players[Sentinel], 0)
		if _, err := fault.ParsePlan(p.String()); err != nil || p.Work != want {
			t.Errorf("work %q: %v\n%v", work, err, p)
		}
	}
}

func TestMaintenanceRejectsUnsupportedConfigs(t *testing.T) {
	const work = fault.MaintenanceWork
	for want, cfg := range map[string]Config{
		"kill-empty is not a routine maintenance fault on tier sim": {Tier: Sim, Work: work, Faults: []fault.Kind{fault.KillEmpty}},
		"pause is not a routine maintenance fault on tier cluster":  {Tier: Cluster, Work: work, Faults: []fault.Kind{fault.Pause}},
		"tier sentinel does not support pause":                      {Tier: Sentinel, Faults: []fault.Kind{fault.Pause}},
		"tier stack does not support replica-away":                  {Tier: Stack, Faults: []fault.Kind{fault.ReplicaAway}},
		"3 nodes requested, but tier sentinel supports only 1":      {Tier: Sentinel, Size: 3},
	} {
		if err := cfg.Possible(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if err := (Config{Tier: "mine", Work: work}).checkMaintenance(Player{}); err == nil {
		t.Error("a tier without maintenance plans is accepted")
	}
}

// Held locks survive a restart of a node with persistence. Without persistence, Attack must report their loss.
func TestAttackWithMaintenance(t *testing.T) {
	for persistence, wantsLoss := range map[redlocktest.Persistence]bool{redlocktest.Always: false, redlocktest.None: true} {
		synctest.Test(t, func(t *testing.T) {
			fleet := redlocktest.New(t, 1, redlocktest.Piped(), redlocktest.Persist(persistence))
			cfg := Config{Work: fault.MaintenanceWork, Faults: []fault.Kind{fault.KillKeep}, TTL: 10 * time.Second}
			found, err := Attack(t.Context(), fleet, cfg)
			if err != nil {
				t.Fatal(err)
			}
			if !wantsLoss {
				assertRunPassed(t, found)
			} else if err := found.Err(); err == nil || !strings.Contains(err.Error(), "held locks must survive maintenance") {
				t.Errorf("without persistence: %v", err)
			}
		})
	}
}
