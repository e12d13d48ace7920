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
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var playedNothing = Outcome{Header: history.Header{Version: history.Version}}

// fakePlayer returns a Player whose outcomes come from play.
func fakePlayer(play func(fault.Plan) Outcome) Player {
	return Player{
		Plan: func(seed uint64, _ Config) fault.Plan {
			return fault.Plan{Tier: "odd", Seed: seed, TTL: time.Second, Duration: 3 * time.Second, Faults: []fault.Fault{{At: time.Second}}}
		},
		Play: func(_ context.Context, _ *testing.T, p fault.Plan) Outcome { return play(p) },
	}
}

// These fake tiers panic or hang on the plan of seed 4.
func init() {
	for tier, end := range map[Tier]func(){"panic: too much": func() { panic("too much") }, "SIGQUIT": func() { time.Sleep(time.Hour) }} {
		p := fakePlayer(func(p fault.Plan) Outcome {
			if p.Seed == 4 {
				end()
			}
			return playedNothing
		})
		p.Bubble = true
		Register(tier, p)
	}
	// This tier plays all plans and then fails its process, as the race detector does.
	p := players["SIGQUIT"]
	p.Play = func(_ context.Context, t *testing.T, _ fault.Plan) Outcome {
		t.Error("a race")
		return playedNothing
	}
	Register("races", p)
}

// If a child process dies, that is a violation: its plan is saved, and the run continues. If the run is interrupted
// while a child hangs, the child prints its stacks. The verdict is then undecided, since the plan may only be long.
func TestCrash(t *testing.T) {
	defer func(was time.Duration) { interruptGrace = was }(interruptGrace)
	interruptGrace = 500 * time.Millisecond
	for why, runs := range map[string]int{"panic: too much": 10, "SIGQUIT": 4} {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		found, err := Run(ctx, Config{Tier: Tier(why), Seed: 1, Runs: runs, Dir: t.TempDir(), Progress: func(f *Found) {
			if why == "SIGQUIT" && f.Runs == 3 {
				time.AfterFunc(interruptGrace, stop) // By then the fourth plan has begun.
			}
		}})
		var r report.Report
		found.Report(&r)
		c := found.Checks["process"]
		want := report.Violated
		if ctx.Err() != nil {
			want = report.Undecided
		}
		if verdict, _ := r.Judge(); !errors.Is(err, ctx.Err()) || verdict != want || c == nil || c.Verdict != want || c.Found != 1 || found.Runs != runs {
			t.Fatalf("%s: %v, %v, %d runs, %v", why, err, verdict, found.Runs, found.Err())
		}
		f := c.Findings[0]
		plan, _ := os.ReadFile(f.Plan)
		log, _ := os.ReadFile(strings.TrimSuffix(f.Plan, ".plan") + ".log")
		if !strings.Contains(f.Text, why) || !strings.Contains(string(plan), "seed 4\n") || !strings.Contains(string(log), why) {
			t.Errorf("%+v\n%s\n%s", f, plan, log)
		}
	}
}

func TestBubbleThatEndsBadly(t *testing.T) {
	if found, err := Run(t.Context(), Config{Tier: "races"}); err != nil || !strings.Contains(fmt.Sprint(found.Errors), "a race") {
		t.Errorf("%v, %+v", err, found)
	}
}

// A requested kind of fault either appears in the plan or is refused with an error.
func TestFaultsThatWereAskedFor(t *testing.T) {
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

// A run without locks or without faults proves nothing, so it fails even if the caller has set no floors.
func TestLeastFloors(t *testing.T) {
	const calm = "tier sim\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 1s"
	for name, c := range map[string]struct {
		Config
		got check.Tally
		ok  bool
	}{
		"nothing":        {},
		"no faults":      {got: check.Tally{Holds: 99}},
		"no locks":       {got: check.Tally{Injected: 9}},
		"enough":         {got: check.Tally{Holds: 99, Injected: 9}, ok: true},
		"floors of his":  {Config{Floors: check.Tally{Holds: 9}}, check.Tally{Holds: 99}, true},
		"plan without":   {Config{Plan: calm}, check.Tally{Holds: 99}, true},
		"plan with some": {Config{Plan: calm + "\nfault 1s node 1 flush"}, check.Tally{Holds: 99}, false},
	} {
		f := newFound(c.Config, Player{})
		if f.Stats.Tally = c.got; (f.Err() == nil) != c.ok {
			t.Errorf("%s: %v", name, f.Err())
		}
	}
}

// A program that plays one seed must not fail because that seed draws no fault. It must if a fault did not happen.
func TestFloorOfFaultsFollowsTheSeeds(t *testing.T) {
	f := newFound(Config{Tier: Sim}, Player{})
	f.Stats.Holds = 99
	if f.addOutcome(fault.Plan{}, Outcome{}); f.Err() != nil {
		t.Errorf("without a fault in any plan: %v", f.Err())
	}
	if f.addOutcome(fault.Plan{Faults: make([]fault.Fault, 1)}, Outcome{}); f.Err() == nil {
		t.Error("a run passes although its only fault did not happen")
	}
}

// A run that was asked for a kind of fault proves nothing without one, and neither does a plan below its caller's floor.
func TestFloorOfChosenFaultsStays(t *testing.T) {
	for _, cfg := range []Config{
		{Tier: Sim, Faults: []fault.Kind{fault.Flush}},
		{Tier: Sim, Duration: time.Second},
		{Tier: Sim, Plan: "tier sim", Floors: check.Tally{Injected: 1}},
	} {
		f := newFound(cfg, Player{})
		f.Stats.Holds = 99
		if f.addOutcome(fault.Plan{}, Outcome{}); f.Err() == nil {
			t.Errorf("%+v passes without a fault", cfg)
		}
	}
}

// The plan of one seed may have too few locks or faults, though the library is correct. That must fail no program.
func TestSeedsFollowUntilTheDefaultFloorsAreReached(t *testing.T) {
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
				t.Errorf("%s: seed %d has the TTL %v, which is not its own", name, p.Seed, p.TTL)
			}
			return playedNothing
		})
		player.Bubble = true
		playUntilFloors(t.Context(), t, c.Config, player)
		if fmt.Sprint(seeds) != c.wantSeeds {
			t.Errorf("%s: played the seeds %v, want %s", name, seeds, c.wantSeeds)
		}
	}
}

// If a slow machine misses the floors, further plans are stretched.
func TestSlowMachine(t *testing.T) {
	for tier, want := range map[Tier]string{Processes: "[1s 2s 4s 8s 8s]", Nodes: "[1s 1s 1s 1s 1s]"} {
		var ttls []time.Duration
		playUntilFloors(t.Context(), t, Config{Tier: tier, Floors: check.Tally{Holds: 1}}, fakePlayer(func(p fault.Plan) Outcome {
			if ttls = append(ttls, p.TTL); p.Duration != 3*p.TTL || p.Faults[0].At != p.TTL {
				t.Errorf("%v", p)
			}
			return playedNothing
		}))
		if fmt.Sprint(ttls) != want {
			t.Errorf("%s: TTLs %v, want %v", tier, ttls, want)
		}
	}
}

// Where no plan can be played, as without an image for Docker, a run gives up.
func TestGivesUp(t *testing.T) {
	p := fakePlayer(func(p fault.Plan) Outcome { return map[uint64]Outcome{2: playedNothing}[p.Seed] })
	if f := play(t.Context(), nil, Config{Runs: 100}, p); f.Runs != 3+maxUnplayedInARow {
		t.Errorf("%d plans, want %d", f.Runs, 3+maxUnplayedInARow)
	}
}

// A long run in which every plan fails saves only a limited number of plans, so that it cannot fill the disk.
func TestKeepsFew(t *testing.T) {
	cfg, p := Config{Dir: t.TempDir(), Runs: 2, Keep: 3}, fakePlayer(func(fault.Plan) Outcome { return playedNothing })
	all := play(t.Context(), nil, cfg, p)
	again := all.Next(cfg)
	again.Seed = 0 // The files of this seed exist already.
	all.Add(play(t.Context(), nil, again, p))
	files, err := os.ReadDir(cfg.Dir)
	if all.Runs != 4 || all.Kept != 3 || len(files) != 6 || err != nil || all.Next(cfg).Dir != "" || all.Next(cfg).Seed != 4 {
		t.Errorf("%d kept of %d, %v, %v", all.Kept, all.Runs, files, err)
	}
}

func TestJudgeFindsNothingHere(t *testing.T) {
	inBubble(t, judgeThisLibrary)
}

func judgeThisLibrary(t *testing.T) {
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
			k, err := locker.Lock(ctx, key, redlock.TTL(ttl))
			if err != nil {
				return nil, err
			}
			return &Taken{Unlock: k.Unlock, Until: k.Until, Lost: k.Context().Done(), Token: k.Token()}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	judge(t, found)
}

// Judge finds two holders where nothing keeps them apart, and says how to play that again.
// A lock that cannot be released is a mistake of its author, and named as such.
func TestJudgeFinds(t *testing.T) {
	inBubble(t, judgeBrokenLocks)
}

func judgeBrokenLocks(t *testing.T) {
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
}

// A lock that lets each caller wait at a free name keeps C3, unless it is claimed for each call.
func TestJudgeEachCall(t *testing.T) {
	t.Parallel()
	slow := func(context.Context, string, time.Duration) (*Taken, error) {
		time.Sleep(30 * time.Millisecond)
		return &Taken{Unlock: func(context.Context) error { return nil }}, nil
	}
	cfg := Config{Plan: "tier nodes\nnodes 1\nclients 1\nnames 1\nttl 100ms\nduration 100ms\n", Floors: check.Tally{Holds: 1}}
	for roundTrip, want := range map[time.Duration]report.Verdict{0: report.OK, time.Millisecond: report.Violated} {
		found, err := Judge(t.Context(), redlocktest.New(t, 1), cfg, Subject{Take: slow, RoundTrip: roundTrip})
		require.NoError(t, err)
		if got := found.Checks["progress"].Verdict; got != want {
			t.Errorf("with a round trip of %v progress is %v: %v", roundTrip, got, found.Err())
		}
	}
}

// A plan that goes on for longer than any should is a violation.
func TestHang(t *testing.T) {
	defer func(was time.Duration) { hangTimeout = was }(hangTimeout)
	hangTimeout = 500 * time.Millisecond
	found, err := Run(t.Context(), Config{Tier: "SIGQUIT", Seed: 4})
	if c := found.Checks["process"]; err != nil || c == nil || c.Verdict != report.Violated {
		t.Errorf("%v, %v", err, found.Err())
	}
}
