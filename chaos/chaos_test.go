package chaos_test

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	"github.com/quorumlock/redlock/chaos/report"
)

func TestMain(m *testing.M) {
	chaos.Main()
	debug.SetGCPercent(400)
	_ = flag.Set("test.parallel", "3") // unless the command line says otherwise: plans in real time mostly wait
	os.Exit(m.Run())
}

// judge fails the test for what was found, and shows what was tried.
func judge(t *testing.T, f *chaos.Found) {
	t.Helper()
	t.Logf("%d %s in %v: %+v", f.Runs, f.Unit, f.Took, f.Stats.Tally)
	if err := f.Err(); err != nil {
		t.Error(err)
	}
}

// each is the same floor for every kind of fault of a tier.
func each(tier chaos.Tier, floor int) map[fault.Kind]int {
	m := make(map[fault.Kind]int)
	for _, k := range chaos.Kinds(tier) {
		m[k] = floor
	}
	return m
}

func TestSim(t *testing.T) {
	n := seeds.Some(100, 5000) / part
	hundreds := n / 100 // fewer have not all kinds of holding
	judge(t, chaos.RunInTest(t, chaos.Config{Tier: chaos.Sim, Runs: n, Dir: chaos.Dir(t), Floors: check.Tally{
		Holds: 20 * n, Contended: 8 * n, Renewed: n, Lost: n / 2, Crashed: n / 20, Writes: 4 * n, Stale: n / 100, Points: n / 10,
		Shared: 100 * hundreds, Permits: 100 * hundreds, Together: 20 * hundreds, Faults: each(chaos.Sim, n/20),
	}}))
}

func TestStack(t *testing.T) {
	n := seeds.Some(50, 1000) / part
	fifties := n / 50 // what few plans may lack has no floor then
	judge(t, chaos.RunInTest(t, chaos.Config{Tier: chaos.Stack, Runs: n, Dir: chaos.Dir(t), Floors: check.Tally{
		Holds: 15 * n, Contended: 5 * n, Renewed: n, Lost: n / 3, Crashed: n / 20, Writes: 4 * n, Points: n / 10,
		Shared: 25 * fifties, Permits: 25 * fifties, Together: 5 * fifties, InSets: 25 * fifties, Faults: each(chaos.Stack, n/10),
	}}))
}

// T0: each order of votes once, random ones of more nodes, and the same for the
// same seed.
func TestCore(t *testing.T) {
	if part > 1 {
		t.Skip("the core has no goroutines that could race")
	}
	r := chaos.RunCore(t.Context(), chaos.Config{})
	t.Logf("%d rounds in %v", r.Runs, r.Took)
	if v := r.Checks[0]; v.Verdict != report.OK || r.Runs < 100_000 {
		t.Errorf("%d rounds: %s\n%v", r.Runs, v.Verdict, v.Findings)
	}
}
