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

// Config says which plans a run plays. If only Tier is set, the run plays the plan of seed 0.
type Config struct {
	Tier Tier
	// Seed is the seed of the first plan. Further plans have Seed+1, Seed+2 and so on.
	Seed uint64
	// Runs is the number of plans. Zero means one. Attack and Judge may add a data loss plan.
	Runs int
	// Duration, if set, replaces Runs: new plans begin until this time has passed.
	Duration time.Duration
	// Faults are the kinds of fault to inject. If it is empty, the tier chooses from all that it supports; see [Kinds].
	Faults []fault.Kind
	// Work is the workload of the clients: [Exclusive], or one of [fault.Works]. If it is empty, the seed chooses a
	// workload, but never "minhold".
	//
	// With "leader" and no Faults, the tiers stack and processes play only plans with the faults of rented endpoints.
	// With "maintenance", the default on the tier sentinel, each plan is a routine event. Losing a held lock is then a
	// violation, and so is a long time in which no new lock is granted.
	Work string
	// Size is the number of nodes. Zero means five, or three on the tier cluster. The tier sentinel always has one
	// node, and simulated plans draw their own number.
	Size int
	// TTL is the TTL of the locks in Attack and Judge. Zero means 600 ms.
	TTL time.Duration
	// Plan, if set, is the text of a plan that is played Runs times in place of drawn plans. [Load] reads it from the
	// file that a failed run has saved.
	Plan string
	// Floors are the minimum counts of locks, faults and other events that all plans together must reach. A run below
	// its floors proves nothing, and fails. The default is a low floor for locks and one for faults.
	//
	// A run below its floors is extended up to four times. The tiers sim and stack do so only with the default floors
	// or a Duration. Without a Duration, they waive a floor of one fault if the seeds draw no fault.
	Floors check.Tally
	// TimingWarnings reports a short delay, a lost turn or a small excess of server load as a warning, as the command
	// does without --strict. [Found.Report] lists the warnings. They fail the run only if more than one plan, and more
	// than 1 % of the plans, have one. By default every finding fails the run.
	TimingWarnings bool `json:",omitempty"`
	// Dir is the folder in which failed plans and their histories are saved. If it is empty, nothing is saved.
	Dir string
	// Keep is the most failed plans that are saved in Dir. Zero means 100.
	Keep int
	// Progress, if set, is called after each plan with the results so far.
	Progress func(*Found) `json:"-"`
	// Notify, if set, is called with a sentence that explains why a run takes longer than requested.
	Notify func(text string) `json:"-"`

	// slowdown is the factor by which the times of each plan are stretched. Zero means 1.
	slowdown int
	// isContinuation says that Found.Next has returned this Config.
	isContinuation bool
	// earlierWarnings counts the warnings of the run that this Config continues.
	earlierWarnings int
}

// Run plays plans on a tier and checks their histories; [Found.Err] gives the verdict. If the run cannot start, Run
// returns nil and an error. If ctx ends, it returns the results so far together with the error of ctx. A plan that is
// under way is then checked up to the interruption.
//
// Tiers in simulated time play in child processes that are copies of this program, so the program must call [Main].
func Run(ctx context.Context, cfg Config) (*Found, error) {
	p, err := cfg.player()
	if err == nil && p.Ready != nil {
		err = p.Ready(ctx)
	}
	// A trial start keeps a program that cannot run as a child from being reported as a crash of the library.
	if err == nil && p.Bubble {
		var b bubbleProcess
		err = cmp.Or(b.start(), b.end())
	}
	if err != nil {
		return nil, err
	}
	if cfg.Plan != "" { // An extension would stretch the plan, and so replay a different one.
		return play(ctx, nil, cfg, p), ctx.Err()
	}
	return playUntilFloors(ctx, nil, cfg, p), ctx.Err()
}

// RunInTest is like [Run], but plays simulated plans in the process of the test, on all processors. Findings do not
// fail the test, so the caller has to check [Found.Err]. In real time, a limited number of further plans follow while
// the floors are not reached. If a plan in simulated time hangs for five minutes, the test panics with the text of that
// plan.
func RunInTest(t *testing.T, cfg Config) *Found {
	t.Helper()
	p, err := cfg.player()
	if err != nil {
		t.Fatal(err)
	}
	return playUntilFloors(t.Context(), t, cfg, p)
}

// maxUnplayedInARow is the number of consecutive plans that could not be played after which a run gives up.
const maxUnplayedInARow = 5

// play runs exactly the plans that cfg asks for.
func play(ctx context.Context, t *testing.T, cfg Config, p Player) *Found {
	all := newFound(cfg, p)
	all.playMore(ctx, t, cfg, p)
	return all
}

// playMore runs the plans that cfg asks for, and adds their results. Plans in real time run one after the other.
// Simulated plans run on all processors: as subtests of t, or in child processes if t is nil.
func (f *Found) playMore(ctx context.Context, t *testing.T, cfg Config, p Player) {
	began := time.Now()
	tookBefore := f.Took
	var mu sync.Mutex
	var next, unplayedInARow atomic.Int64
	playRemaining := func(t *testing.T, playOne playFunc) {
		for ctx.Err() == nil && unplayedInARow.Load() < maxUnplayedInARow {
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
			unplayedInARow.Add(1)
			if o.Header.Version != 0 {
				unplayedInARow.Store(0)
			}
			mu.Lock()
			f.addOutcome(plan, o)
			f.Took = tookBefore + time.Since(began)
			if cfg.Progress != nil {
				cfg.Progress(f)
			}
			mu.Unlock()
		}
	}
	if !p.Bubble {
		playRemaining(t, p.Play)
		return
	}
	// Plans allocate much short-lived memory. By default the garbage collector would take a quarter of the time.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			if t != nil {
				t.Run(string(cfg.Tier), func(t *testing.T) { playRemaining(t, withWatchdog(p.Play, panicWithAllStacks)) })
				return
			}
			b := bubbleProcess{tier: cfg.Tier}
			playRemaining(nil, b.play)
			if c, ok := errors.AsType[crash](b.end()); ok {
				mu.Lock()
				defer mu.Unlock()
				f.addError(fmt.Sprintf("the simulation process failed: %v\n%.2000s", c, c.stderr))
			}
		})
	}
	wg.Wait()
}

// plan returns the plan to play for a seed: cfg.Plan if that is set, and otherwise a drawn plan.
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
			err = errors.New("the plan requires tier " + plan.Tier)
		}
	}
	return plan.Slower(max(cfg.slowdown, 1)), err
}
