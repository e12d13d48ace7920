package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// handoffAfter returns a history in which a waiter acquires a lock at the given time after its release.
func handoffAfter(delay time.Duration) Outcome {
	const name = "chaos/1"
	hold := func(client int, call, granted, released time.Duration) history.Record {
		return history.Record{
			Kind: history.Hold, Name: name, Client: client, How: history.Released,
			Call: call, Return: granted, End: released, Until: released, Freed: released,
		}
	}
	return Outcome{
		Header: history.Header{
			Version: history.Version, Lock: "redlock", Leases: true, Progress: true, RoundTrip: time.Millisecond,
			Plan: "tier sim\nnodes 3\nclients 2\nnames 1\nttl 1s\nmaxttl 1s\nduration 1m\n",
		},
		Records: []history.Record{
			hold(1, 0, time.Millisecond, time.Second),
			hold(2, 5*time.Millisecond, time.Second+delay, 5*time.Second),
			{Kind: history.Fault, Call: 30 * time.Second, Return: 30 * time.Second, Nodes: []int{1}, Text: "30s node 1 flush"},
			{Kind: history.Recover, Name: name, Outcome: history.OK},
			{Kind: history.Recover, Name: name + "/long", Outcome: history.OK},
			{Kind: history.Final, Name: name},
		},
	}
}

var (
	promptHandoff = handoffAfter(time.Millisecond)
	minorDelay    = handoffAfter(100 * time.Millisecond)
	longDelay     = handoffAfter(2 * time.Second)
	twoHolders    = handoffAfter(-100 * time.Millisecond)
)

// playerStartingWith returns a Player whose first seeds have the given outcomes. All later plans pass.
func playerStartingWith(outcomes ...Outcome) Player {
	return fakePlayer(func(p fault.Plan) Outcome {
		if p.Seed < uint64(len(outcomes)) {
			return outcomes[p.Seed]
		}
		return promptHandoff
	})
}

// requireVerdict fails the test unless both the report and Found.Err give the verdict. It returns the report.
func requireVerdict(t *testing.T, found *Found, want report.Verdict) report.Report {
	t.Helper()
	var r report.Report
	found.Report(&r)
	got, reasons := r.Judge()
	if got != want || (found.Err() == nil) != (want == report.OK) {
		t.Fatalf("the verdict is %q, want %q: %v, %v", got, want, reasons, found.Err())
	}
	return r
}

// A minor delay is only a warning, unless the run is strict or it occurs in more than one plan and more than 1% of all
// plans. All plans after firstOutcomes pass.
func TestOnlyIsolatedMinorFindingsAreWarnings(t *testing.T) {
	for _, c := range []struct {
		name          string
		strict        bool
		plans         int
		firstOutcomes []Outcome
		want          report.Verdict
		wantWarnings  int
	}{
		{name: "no finding", plans: 3, want: report.OK},
		{name: "one of 3 plans", plans: 3, firstOutcomes: []Outcome{minorDelay}, want: report.OK, wantWarnings: 1},
		{name: "strict", strict: true, plans: 200, firstOutcomes: []Outcome{minorDelay}, want: report.Violated},
		{name: "two of 200 plans", plans: 200, firstOutcomes: []Outcome{minorDelay, minorDelay}, want: report.OK, wantWarnings: 2},
		{name: "two of 199 plans", plans: 199, firstOutcomes: []Outcome{minorDelay, minorDelay}, want: report.Violated},
		{name: "long delay", plans: 200, firstOutcomes: []Outcome{longDelay}, want: report.Violated},
		{name: "two holders", plans: 200, firstOutcomes: []Outcome{minorDelay, twoHolders}, want: report.Violated, wantWarnings: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			// The run has two parts, as long runs of the command do. The limit applies to their sum.
			cfg := Config{Runs: 2, TimingWarnings: !c.strict}
			player := playerStartingWith(c.firstOutcomes...)
			found := runPlans(t.Context(), nil, cfg, player)
			_ = found.Err() // An early verdict must not affect the final one.
			cfg.Runs = c.plans - 2
			found.Add(runPlans(t.Context(), nil, found.Next(cfg), player))

			r := requireVerdict(t, found, c.want)
			tier, cell := r.Tiers[0], r.Matrix[0]
			if len(tier.Warnings) != c.wantWarnings {
				t.Errorf("got the warnings %+v, want %d", tier.Warnings, c.wantWarnings)
			}
			if tier.Runs != c.plans || cell.Injections != c.plans || cell.C1.And(cell.C3) != c.want {
				t.Errorf("got %d plans and the cell %+v, want %d plans and %q", tier.Runs, cell, c.plans, c.want)
			}
		})
	}
}

// Seed 0 has a 100 ms handoff, which is a warning, and seed 1 a 2 s handoff, which is a failure. Both plans must be
// saved although Keep is 1.
func TestWarningIsSavedWithoutDisplacingAFailure(t *testing.T) {
	cfg := Config{Runs: 3, TimingWarnings: true, Dir: t.TempDir(), Keep: 1}
	found := runPlans(t.Context(), nil, cfg, playerStartingWith(minorDelay, longDelay))
	warning := requireVerdict(t, found, report.Violated).Tiers[0].Warnings[0]
	for _, finding := range []report.Finding{warning, found.Checks["progress"].Findings[0]} {
		if _, err := os.Stat(finding.Plan); err != nil {
			t.Errorf("the plan of seed %d was not saved: %v", finding.Seed, err)
		}
	}
	if found.Worst[0].Seed != 1 {
		t.Errorf("the first timeline shows seed %d, want the failure", found.Worst[0].Seed)
	}
	_, summary, err := Recheck(warning.History)
	if err != nil || summary.Verdict != check.False {
		t.Errorf("Recheck of the warning = %v, %v, want a violation", summary.Verdict, err)
	}
}

// The plan has a minor delay and, later, a call that never acquires a free lock. The output must show the latter.
func TestFailedPlanShowsItsSeriousFinding(t *testing.T) {
	outcome := handoffAfter(100 * time.Millisecond)
	neverServed := history.Record{
		Kind: history.Try, Name: "chaos/1", Client: 1, Outcome: history.Fail, Call: 10 * time.Second, Return: 20 * time.Second,
	}
	outcome.Records = append(outcome.Records, neverServed)
	found := runPlans(t.Context(), nil, Config{Runs: 3, TimingWarnings: true}, playerStartingWith(outcome))
	r := requireVerdict(t, found, report.Violated)
	if !strings.Contains(r.Text(), "client 1, waiting since 10s") {
		t.Errorf("the output lacks the finding that failed the run:\n%s", r.Text())
	}
}

// The "model" checker verifies mutual exclusion if Header.Leases is set, and otherwise fencing. In a run with both
// kinds of plans, a violation must be attributed to the property of the plan that failed.
func TestViolationIsAttributedToItsOwnProperty(t *testing.T) {
	withoutLeases := promptHandoff
	withoutLeases.Header.Leases = false
	found := runPlans(t.Context(), nil, Config{Runs: 3}, playerStartingWith(withoutLeases, twoHolders, withoutLeases))
	r := requireVerdict(t, found, report.Violated)
	if strings.Contains(r.Text(), "fencing (C2): violated") {
		t.Errorf("two holders are reported as a violation of fencing:\n%s", r.Text())
	}
}

var errInjection = errors.New("the server did not restart")

// The first plan has the given outcome and error, and all others pass. The coverage minimums need three valid plans.
func TestFailedInjectionInvalidatesOnlyItsPlan(t *testing.T) {
	failed := stage.InjectionError{Err: errInjection}
	for _, c := range []struct {
		name    string
		outcome Outcome
		err     error
		plans   int
		want    report.Verdict
	}{
		{"its delays do not count", longDelay, errors.Join(failed), 4, report.OK},
		{"its coverage does not count", promptHandoff, failed, 3, report.Undecided},
		{"two holders count", twoHolders, failed, 4, report.Violated},
		{"other errors count", promptHandoff, errors.Join(failed, errors.New("a client crashed")), 4, report.Undecided},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.outcome.Err = c.err
			found := runPlans(t.Context(), nil, Config{Runs: c.plans}, playerStartingWith(c.outcome))
			requireVerdict(t, found, c.want)
			if err := found.Err(); err != nil && !strings.Contains(err.Error(), errInjection.Error()) {
				t.Errorf("the error does not mention the failed injection: %v", err)
			}
		})
	}
}

// failingTarget cannot inject any fault.
type failingTarget struct{ nemesis.Target }

func (failingTarget) Begin(context.Context, fault.Fault, int) error { return errInjection }

// The first of four plans runs on a target that fails every injection. The run passes on the other three, and reports
// one invalid plan with its error.
func TestFailedInjectionIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan, err := fault.ParsePlan("tier nodes\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 100ms\nfault 50ms node 1 flush")
		require.NoError(t, err)
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		open := func() (*redlock.Locker, error) { return fleet.Locker(t), nil }
		outcome := PlayOn(t.Context(), plan, failingTarget{}, procs.Admins(fleet), open)

		found := newFound(Config{}, Player{})
		found.Add(runPlans(t.Context(), nil, Config{Runs: 4}, playerStartingWith(outcome)))
		tier := requireVerdict(t, found, report.OK).Tiers[0]
		if tier.InvalidPlans != 1 || !strings.Contains(fmt.Sprint(tier.InjectionErrors), errInjection.Error()) {
			t.Errorf("got %d invalid plans with the errors %q, want one", tier.InvalidPlans, tier.InjectionErrors)
		}
	})
}

// A timed run that misses its coverage minimums continues with slower plans, unless it has found a violation. wantTTLs
// lists the TTL of each plan: the first part of the run, its extensions, and the second part, which is never extended.
func TestTimedRunIsExtendedUntilCovered(t *testing.T) {
	for _, c := range []struct {
		name string
		// outcome is that of every plan. It has two holds.
		outcome  Outcome
		floor    int
		wantTTLs string
	}{
		{"fast machine", promptHandoff, 2, "[1s 1s]"},
		{"slow machine", promptHandoff, 6, "[1s 2s 4s 1s]"},
		{"limit", promptHandoff, 100, "[1s 2s 4s 8s 8s 1s]"},
		{"violation", twoHolders, 100, "[1s 1s]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var ttls []time.Duration
			Register("timed", fakePlayer(func(p fault.Plan) Outcome {
				ttls = append(ttls, p.TTL)
				time.Sleep(p.Duration)
				return c.outcome
			}))
			defer delete(players, "timed")

			// The run has two parts, each with time for one plan.
			cfg := Config{Tier: "timed", Duration: time.Second, Floors: check.Tally{Holds: c.floor}}
			found, err := Run(t.Context(), cfg)
			require.NoError(t, err)
			_, err = Run(t.Context(), found.Next(cfg))
			require.NoError(t, err)
			if fmt.Sprint(ttls) != c.wantTTLs {
				t.Errorf("%s: the plans had the TTLs %v, want %s", c.name, ttls, c.wantTTLs)
			}
		})
	}
}

// The checkers and replay parse the plan, so an extension must keep it within the limits of a valid plan.
func TestStretchedPlansAreValid(t *testing.T) {
	for _, tier := range []Tier{Cluster, Sentinel} {
		cfg := Config{Tier: tier, Work: fault.MaintenanceWork, slowdown: maxSlowdown}
		plan, err := cfg.plan(players[tier], 0)
		require.NoError(t, err)
		if _, err := fault.ParsePlan(plan.String()); err != nil {
			t.Errorf("%s: %v", tier, err)
		}
	}
}
