package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// emptyOutcome is the outcome of a plan that ran but recorded nothing, which fails the checks.
var emptyOutcome = Outcome{Header: history.Header{Version: history.Version}}

// fakePlayer returns a Player whose outcomes come from run. Its plans last 3 s, with a 1 s TTL and one fault at 1 s.
func fakePlayer(run func(fault.Plan) Outcome) Player {
	return Player{
		Plan: func(seed uint64, _ Config) fault.Plan {
			return fault.Plan{Tier: "odd", Seed: seed, TTL: time.Second, Duration: 3 * time.Second, Faults: []fault.Fault{{At: time.Second}}}
		},
		Play: func(_ context.Context, _ *testing.T, p fault.Plan) Outcome { return run(p) },
	}
}

// These fake tiers panic or hang on the plan of seed 4.
func init() {
	for tier, end := range map[Tier]func(){"panic: too much": func() { panic("too much") }, "SIGQUIT": hang} {
		p := fakePlayer(func(p fault.Plan) Outcome {
			if p.Seed == 4 {
				end()
			}
			return emptyOutcome
		})
		p.Bubble = true
		Register(tier, p)
	}
	// This tier completes all plans and then fails its process, as the race detector does.
	p := players["SIGQUIT"]
	p.Play = func(_ context.Context, t *testing.T, _ fault.Plan) Outcome {
		t.Error("a race")
		return emptyOutcome
	}
	Register("races", p)
}

// hangMarkerEnv names a file that a child process creates when its plan begins to hang.
const hangMarkerEnv = "CHAOS_TEST_HANG_MARKER"

func hang() {
	if marker := os.Getenv(hangMarkerEnv); marker != "" {
		if err := os.WriteFile(marker, nil, 0o600); err != nil {
			panic(err)
		}
	}
	time.Sleep(time.Hour)
}

// waitForFile returns when the file exists or ctx is cancelled.
func waitForFile(ctx context.Context, path string) {
	for ctx.Err() == nil {
		if _, err := os.Stat(path); err == nil {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// If a child process dies, that is a violation: its plan is saved, and the run continues. If the run is interrupted
// while a child hangs, the child prints its stacks. The verdict is then undecided, since the plan may only be long.
func TestCrash(t *testing.T) {
	defer func(original time.Duration) { interruptGrace = original }(interruptGrace)
	interruptGrace = 500 * time.Millisecond
	// Each fake tier is named after the text that its process prints when it panics or hangs at seed 4.
	for crashText, runs := range map[string]int{"panic: too much": 10, "SIGQUIT": 4} {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		marker := filepath.Join(t.TempDir(), "hanging")
		t.Setenv(hangMarkerEnv, marker)
		// The other plans must finish before the interruption, since a busy machine could exceed their grace period.
		interruptLastPlan := func(found *Found) {
			if found.Runs == runs-1 {
				go func() {
					waitForFile(ctx, marker)
					stop()
				}()
			}
		}
		found, err := Run(ctx, Config{Tier: Tier(crashText), Seed: 1, Runs: runs, Dir: t.TempDir(), Progress: interruptLastPlan})
		var r report.Report
		found.Report(&r)
		c := found.Checks["process"]
		want := report.Violated
		if ctx.Err() != nil {
			want = report.Undecided
		}
		if verdict, _ := r.Judge(); !errors.Is(err, ctx.Err()) || verdict != want || c == nil || c.Verdict != want || c.Found != 1 || found.Runs != runs {
			t.Fatalf("%s: %v, %v, %d runs, %v", crashText, err, verdict, found.Runs, found.Err())
		}
		f := c.Findings[0]
		plan, _ := os.ReadFile(f.Plan)
		log, _ := os.ReadFile(strings.TrimSuffix(f.Plan, ".plan") + ".log")
		if !strings.Contains(f.Text, crashText) || !strings.Contains(string(plan), "seed 4\n") || !strings.Contains(string(log), crashText) {
			t.Errorf("%+v\n%s\n%s", f, plan, log)
		}
	}
}

// The fake tier "races" completes its plans and then exits with a failure, as after a data race.
func TestChildFailureAfterLastPlanIsReported(t *testing.T) {
	if found, err := Run(t.Context(), Config{Tier: "races"}); err != nil || !strings.Contains(fmt.Sprint(found.Errors), "a race") {
		t.Errorf("%v, %+v", err, found)
	}
}

// A requested kind of fault either appears in the plan or is refused with an error.
func TestRequestedFaultsAreUsedOrRejected(t *testing.T) {
	for _, tier := range []Tier{Sim, Stack, Processes} {
		for _, kind := range []fault.Kind{fault.PowerLoss, fault.KillEmpty, fault.Jump} {
			cfg := Config{Tier: tier, Faults: []fault.Kind{kind}}
			if !slices.Contains(Kinds(tier), kind) {
				if _, err := Run(t.Context(), cfg); !strings.Contains(fmt.Sprint(err), string(kind)) {
					t.Errorf("%s on %s: error %v", kind, tier, err)
				}
				continue
			}
			for seed := range uint64(12) {
				p := players[tier].Plan(seed, cfg)
				other := fault.Has(p, Without(fault.Kinds(), kind)...)
				if len(p.Faults) == 0 || other || kind == fault.PowerLoss && tier == Processes && p.Persist == "none" {
					t.Errorf("%s on %s, seed %d:\n%v", kind, tier, seed, p)
				}
			}
		}
	}
}

// A run without acquisitions or without faults proves nothing, so it fails even if the caller has set no coverage
// minimums.
func TestDefaultCoverageMinimums(t *testing.T) {
	const planWithoutFaults = "tier sim\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 1s"
	for name, c := range map[string]struct {
		Config
		got      check.Tally
		wantPass bool
	}{
		"nothing":             {},
		"no faults":           {got: check.Tally{Holds: 99}},
		"no locks":            {got: check.Tally{Injected: 9}},
		"enough":              {got: check.Tally{Holds: 99, Injected: 9}, wantPass: true},
		"custom minimums":     {Config{Floors: check.Tally{Holds: 9}}, check.Tally{Holds: 99}, true},
		"plan without faults": {Config{Plan: planWithoutFaults}, check.Tally{Holds: 99}, true},
		"plan with a fault":   {Config{Plan: planWithoutFaults + "\nfault 1s node 1 flush"}, check.Tally{Holds: 99}, false},
	} {
		f := newFound(c.Config, Player{})
		f.Stats.Tally = c.got
		if (f.Err() == nil) != c.wantPass {
			t.Errorf("%s: %v", name, f.Err())
		}
	}
}

// A run must not fail just because its seeds generate no fault. It must fail if its only planned fault is not injected.
func TestFaultMinimumIsWaivedIfNoneIsPlanned(t *testing.T) {
	f := newFound(Config{Tier: Sim}, Player{})
	f.Stats.Holds = 99
	f.addOutcome(fault.Plan{}, Outcome{})
	if f.Err() != nil {
		t.Errorf("without a fault in any plan: %v", f.Err())
	}
	f.addOutcome(fault.Plan{Faults: make([]fault.Fault, 1)}, Outcome{})
	if f.Err() == nil {
		t.Error("a run passes although its only fault did not happen")
	}
}

// A run without faults fails if the caller has chosen the faults, a duration, or a plan with a minimum of one fault.
func TestFaultMinimumAppliesToExplicitConfigs(t *testing.T) {
	for _, cfg := range []Config{
		{Tier: Sim, Faults: []fault.Kind{fault.Flush}},
		{Tier: Sim, Duration: time.Second},
		{Tier: Sim, Plan: "tier sim", Floors: check.Tally{Injected: 1}},
	} {
		f := newFound(cfg, Player{})
		f.Stats.Holds = 99
		f.addOutcome(fault.Plan{}, Outcome{})
		if f.Err() == nil {
			t.Errorf("%+v passes without a fault", cfg)
		}
	}
}

// One seed may produce too few acquisitions or faults even with a correct library. A simulated run therefore tries up
// to four more seeds without stretching their plans, unless the caller has set the coverage minimums.
func TestRunAddsSeedsToReachDefaultCoverage(t *testing.T) {
	for name, c := range map[string]struct {
		Config
		wantSeeds string
	}{
		"default floors":      {Config{Tier: Sim, Seed: 7}, "[7 8 9 10 11]"},
		"the caller's floors": {Config{Tier: Sim, Seed: 7, Floors: check.Tally{Holds: 1}}, "[7]"},
	} {
		var seeds []uint64
		player := fakePlayer(func(p fault.Plan) Outcome {
			seeds = append(seeds, p.Seed)
			if p.TTL != time.Second {
				t.Errorf("%s: seed %d has the TTL %v, want the original 1s", name, p.Seed, p.TTL)
			}
			return emptyOutcome
		})
		player.Bubble = true
		runUntilCovered(t.Context(), t, c.Config, player)
		if fmt.Sprint(seeds) != c.wantSeeds {
			t.Errorf("%s: ran the seeds %v, want %s", name, seeds, c.wantSeeds)
		}
	}
}

// While a real-time run misses its coverage minimums, each further plan is twice as slow, up to a factor of 8. Plans on
// the caller's own nodes keep their TTL. The expected values list the TTLs of successive plans.
func TestSlowMachine(t *testing.T) {
	for tier, want := range map[Tier]string{Processes: "[1s 2s 4s 8s 8s]", Nodes: "[1s 1s 1s 1s 1s]"} {
		var ttls []time.Duration
		runUntilCovered(t.Context(), t, Config{Tier: tier, Floors: check.Tally{Holds: 1}}, fakePlayer(func(p fault.Plan) Outcome {
			ttls = append(ttls, p.TTL)
			if p.Duration != 3*p.TTL || p.Faults[0].At != p.TTL {
				t.Errorf("the plan was not stretched uniformly:\n%v", p)
			}
			return emptyOutcome
		}))
		if fmt.Sprint(ttls) != want {
			t.Errorf("%s: TTLs %v, want %v", tier, ttls, want)
		}
	}
}

// A run gives up if its plans repeatedly fail to start, for example because a Docker image is missing. Here only the
// third plan starts, which resets the count of failures.
func TestRunGivesUpIfPlansCannotStart(t *testing.T) {
	p := fakePlayer(func(p fault.Plan) Outcome { return map[uint64]Outcome{2: emptyOutcome}[p.Seed] })
	if f := runPlans(t.Context(), nil, Config{Runs: 100}, p); f.Runs != 3+maxConsecutiveStartFailures {
		t.Errorf("%d plans, want %d", f.Runs, 3+maxConsecutiveStartFailures)
	}
}

// A long run in which every plan fails saves only a limited number of plans, so that it cannot fill the disk. Here four
// plans fail, because an empty outcome does not pass the checks. Three are saved, with two files each.
func TestKeepLimitsSavedPlans(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Runs: 2, Keep: 3}
	p := fakePlayer(func(fault.Plan) Outcome { return emptyOutcome })
	all := runPlans(t.Context(), nil, cfg, p)
	again := all.Next(cfg)
	again.Seed = 0 // The files of this seed exist already.
	all.Add(runPlans(t.Context(), nil, again, p))
	files, err := os.ReadDir(cfg.Dir)
	if all.Runs != 4 || all.Kept != 3 || len(files) != 6 || err != nil || all.Next(cfg).Dir != "" || all.Next(cfg).Seed != 4 {
		t.Errorf("%d kept of %d, %v, %v", all.Kept, all.Runs, files, err)
	}
}

func TestJudgePassesThisLibraryUnderRestarts(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	synctest.Test(t, func(t *testing.T) {
		const ttl = 400 * time.Millisecond
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		locker, err := redlock.New(fleet.Clients(), redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(ttl/8))
		if err != nil {
			t.Fatal(err)
		}
		defer locker.Close()
		found, err := Judge(t.Context(), fleet, Config{TTL: ttl, Dir: Dir(t), Faults: []fault.Kind{fault.KillEmpty}}, Subject{
			Tokens: true,
			Take: func(ctx context.Context, key string, ttl time.Duration) (*Taken, error) {
				lock, err := locker.Lock(ctx, key, redlock.TTL(ttl))
				if err != nil {
					return nil, err
				}
				return &Taken{Unlock: lock.Unlock, Until: lock.Until, Lost: lock.Context().Done(), Token: lock.Token()}, nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		assertRunPassed(t, found)
	})
}

// For a lock that grants every call, Judge reports two holders and explains how to replay the plan. If Take returns nil
// or a lock without an Unlock function, Judge reports that mistake.
func TestJudgeReportsBrokenLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for taken, wants := range map[*Taken][]string{
			{Unlock: func(context.Context) error { return nil }}: {
				"acquired the lock", "chaos.Load(" + strconv.Quote(filepath.Join(dir, "nodes-0.plan")),
			},
			{}:  {"without an Unlock function"},
			nil: {"without an Unlock function"},
		} {
			cfg := Config{TTL: 50 * time.Millisecond, Floors: check.Tally{Injected: 1}}
			if len(wants) > 1 {
				cfg.Dir = dir
			}
			found, err := Judge(t.Context(), redlocktest.New(t, 1, redlocktest.Piped()), cfg, Subject{
				Take: func(context.Context, string, time.Duration) (*Taken, error) { return taken, nil },
			})
			for _, want := range wants {
				if err != nil || !strings.Contains(fmt.Sprint(found.Err()), want) {
					t.Errorf("%v, %v, want %q", err, found.Err(), want)
				}
			}
		}
	})
}

// A lock that takes 30 ms to acquire when it is free violates liveness (C3) only if Subject.RoundTrip enables the limit
// for each call.
func TestJudgeChecksEachCallOnlyWithRoundTrip(t *testing.T) {
	slow := func(context.Context, string, time.Duration) (*Taken, error) {
		time.Sleep(30 * time.Millisecond)
		return &Taken{Unlock: func(context.Context) error { return nil }}, nil
	}
	cfg := Config{Plan: "tier nodes\nnodes 1\nclients 1\nnames 1\nttl 100ms\nduration 100ms\n", Floors: check.Tally{Holds: 1}}
	for roundTrip, want := range map[time.Duration]report.Verdict{0: report.OK, time.Millisecond: report.Violated} {
		synctest.Test(t, func(t *testing.T) {
			fleet := redlocktest.New(t, 1, redlocktest.Piped())
			found, err := Judge(t.Context(), fleet, cfg, Subject{Take: slow, RoundTrip: roundTrip})
			require.NoError(t, err)
			if got := found.Checks["progress"].Verdict; got != want {
				t.Errorf("with a round trip of %v progress is %v: %v", roundTrip, got, found.Err())
			}
		})
	}
}

// A plan that exceeds hangTimeout is a violation. The fake tier "SIGQUIT" hangs at seed 4.
func TestHang(t *testing.T) {
	defer func(original time.Duration) { hangTimeout = original }(hangTimeout)
	hangTimeout = 500 * time.Millisecond
	found, err := Run(t.Context(), Config{Tier: "SIGQUIT", Seed: 4})
	if c := found.Checks["process"]; err != nil || c == nil || c.Verdict != report.Violated {
		t.Errorf("%v, %v", err, found.Err())
	}
}
