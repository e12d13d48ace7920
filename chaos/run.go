package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
)

// Config of a run. Its zero value is one plan of seed 0.
type Config struct {
	Tier Tier
	// Plans have the seeds Seed, Seed+1, …: so many as Runs says, or, with
	// Duration, as many as are begun before it is over.
	Seed     uint64
	Runs     int
	Duration time.Duration
	// Faults are the kinds to inject; none for all that the tier can do, see
	// Kinds.
	Faults []fault.Kind
	// Work is what clients take: exclusive, or one of fault.Works. Without it the
	// seed decides, but never for minhold. With leader and without Faults, the tiers stack
	// and processes play only plans with the faults of rented endpoints. With maintenance,
	// which is the default on the tier sentinel, each plan is a routine event: a held lock
	// that is lost is a violation then, and so is a long pause of new locks.
	Work string
	Size int           // nodes; 0 for five, and for three in a cluster. Behind Sentinel there is one, and the plans of simulations draw it.
	TTL  time.Duration // of Attack; 0 for 600 ms
	// Plan, if set, is played instead, Runs times: the text of a plan that a run
	// that failed has left. Load reads it from its file.
	Plan string
	// Floors are what all plans together must have tried: a run below them
	// proves nothing. Without any there are low ones for locks and faults, and on
	// the tiers sim and stack further seeds follow while these are not reached.
	// A few also follow a Duration that was too short for the floors.
	// There a floor of one fault lapses if the seeds draw none.
	Floors check.Tally
	// Dir is where plans and histories of runs that failed are put; empty for
	// nowhere. Keep is how many of them at most; 0 for a hundred.
	Dir  string
	Keep int
	// Progress, if set, is told now and then what was found so far.
	Progress func(*Found) `json:"-"`
	// Notify, if set, is told in a sentence why a run waits before its first plan.
	Notify func(text string) `json:"-"`

	slower int // so many times as much time for plans; 0 is 1
}

// Run plays plans on a tier and judges them. What it found is worth something
// even with an error, which says why not all was played: ctx ended, say. Of the plan
// that is under way then, only what happened before is judged.
//
// Tiers in simulated time play in another process, which is this program
// started again: see Main.
func Run(ctx context.Context, cfg Config) (*Found, error) {
	p, err := cfg.player()
	if err == nil && p.Ready != nil {
		err = p.Ready(ctx)
	}
	if err == nil && p.Bubble { // a program that cannot be one is no finding
		var b bubble
		err = cmp.Or(b.start(), b.end())
	}
	if err != nil {
		return nil, err
	}
	if p.Bubble {
		return enough(ctx, nil, cfg, p), ctx.Err()
	}
	return play(ctx, nil, cfg, p), ctx.Err()
}

// RunInTest is Run in the process of a test, which is not failed by what was
// found: see Found.Err. Plans in simulated time are played on all processors; in
// real time more plans follow while the floors are not reached, for a while.
// If a plan in simulated time hangs for five minutes, the test panics with the text of that plan.
func RunInTest(t *testing.T, cfg Config) *Found {
	t.Helper()
	p, err := cfg.player()
	if err != nil {
		t.Fatal(err)
	}
	return enough(t.Context(), t, cfg, p)
}

// enough plays until the floors are reached, five times at most: on a busy machine
// clients get few locks of a plan's time, and few faults meet their point. So plans
// in real time take longer each time, but for those of Attack, whose TTL is the caller's.
func enough(ctx context.Context, t *testing.T, cfg Config, p Player) *Found {
	all := play(ctx, t, cfg, p)
	for try := 1; try < 5 && cfg.mayPlayMore(p) && ctx.Err() == nil && len(all.short()) > 0; try++ {
		next := all.Next(cfg)
		if next.Duration > 0 { // The time is up, so only a few plans follow.
			next.Duration = 0
			next.Runs = try
		}
		if cfg.Tier != Nodes && !p.Bubble {
			next.slower = min(1<<try, 8)
		}
		all.Add(play(ctx, t, next, p))
	}
	return all
}

// mayPlayMore says whether further plans may follow those that were asked for, to reach the floors.
//
// In simulated time that is for the default floors, and for a Duration, which may have room for a single plan. That can
// miss the floors with a correct library: its crowd may wait behind one MinHold, or its only fault for a request that
// never comes.
func (cfg Config) mayPlayMore(p Player) bool {
	if !p.Bubble {
		return cfg.Duration == 0
	}
	return cfg.isSimulated() && cfg.Plan == "" && (cfg.Floors.None() || cfg.Duration > 0)
}

// hopeless is after how many plans in a row that could not be played at all the rest is
// not tried.
const hopeless = 5

// play plays the plans: those in bubbles on all processors, and without a test in other processes.
func play(ctx context.Context, t *testing.T, cfg Config, p Player) *Found {
	all, began := newFound(cfg, p), time.Now()
	var mu sync.Mutex
	var next, failed atomic.Int64
	each := func(t *testing.T, playOne playFunc) {
		for ctx.Err() == nil && failed.Load() < hopeless {
			i := next.Add(1) - 1
			if cfg.Duration > 0 && time.Since(began) > cfg.Duration || cfg.Duration == 0 && i >= int64(max(cfg.Runs, 1)) {
				return
			}
			plan, err := cfg.plan(p, cfg.Seed+uint64(i))
			o := Outcome{Err: err}
			if err == nil {
				o = playOne(ctx, t, plan)
			}
			if ctx.Err() != nil && o.Header.Version == 0 && !errors.As(o.Err, new(crash)) {
				return // The run was ended before this plan began.
			}
			failed.Add(1)
			if o.Header.Version != 0 {
				failed.Store(0)
			}
			mu.Lock()
			all.take(plan, o)
			all.Took = time.Since(began)
			if cfg.Progress != nil {
				cfg.Progress(all)
			}
			mu.Unlock()
		}
	}
	if !p.Bubble {
		each(t, p.Play)
		return all
	}
	// Each plan is a world that is garbage soon: a quarter of the time would go into collecting it.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			if t != nil {
				t.Run(string(cfg.Tier), func(t *testing.T) { each(t, withWatchdog(p.Play, panicWithAllStacks)) })
				return
			}
			b := bubble{tier: cfg.Tier}
			each(nil, b.play)
			if c, ok := errors.AsType[crash](b.end()); ok {
				mu.Lock()
				defer mu.Unlock()
				all.fail(fmt.Sprintf("the process of the bubble: %v\n%.2000s", c, c.said))
			}
		})
	}
	wg.Wait()
	return all
}

func (cfg Config) plan(p Player, seed uint64) (plan fault.Plan, err error) {
	switch {
	case cfg.drawsMaintenance():
		plan = p.maintenance.plan(seed, cfg)
	case cfg.Plan == "":
		plan = p.Plan(seed, cfg)
		if cfg.Work != "" {
			plan = plan.WithWork(cfg.work())
		}
	default:
		plan, err = fault.ParsePlan(cfg.Plan)
		if err == nil && plan.Tier != string(cfg.Tier) {
			err = errors.New("the plan is for the tier " + plan.Tier)
		}
	}
	return plan.Slower(max(cfg.slower, 1)), err
}
