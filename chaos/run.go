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

// Config configures a run. If only Tier is set, the run executes the plan generated from seed 0.
type Config struct {
	Tier Tier
	// Seed is the seed of the first plan. Subsequent plans use Seed+1, Seed+2 and so on. Vary it, for example with
	// the current time, so that repeated runs test different plans.
	Seed uint64
	// Runs is the number of plans to execute. It defaults to 1. Attack and Judge may add plans of their own.
	Runs int
	// Duration, if set, overrides Runs. The run keeps starting new plans until this much time has elapsed.
	Duration time.Duration
	// Faults lists the kinds of faults to inject. By default, the tier chooses from all the kinds that it supports. See
	// [Kinds].
	Faults []fault.Kind
	// Work selects the client workload, which is either [Exclusive] or one of [fault.Works]. By default, the seed
	// determines the workload, and "minhold" is never selected.
	//
	// If Work is "leader" and Faults is empty, the stack and processes tiers run only plans that simulate the faults of
	// managed services. If Work is "maintenance", which is the default on the sentinel tier, each plan performs a
	// routine maintenance operation. In these plans, both the loss of a held lock and a long pause in acquisitions are
	// violations.
	Work string
	// Size is the number of nodes. It defaults to 5, or 3 on the cluster tier. The sentinel tier always has one node,
	// and simulated plans derive the number of nodes from their seed.
	Size int
	// TTL is the lock TTL used by Attack and Judge. It defaults to 600 ms.
	TTL time.Duration
	// Plan, if set, is the text of a plan to execute Runs times instead of generating plans. Use [Load] to read it from
	// a file saved by a failed run.
	Plan string
	// Floors sets the coverage minimums: the number of acquisitions, faults and other events that must occur across all
	// plans. A run that does not meet them is inconclusive and fails. By default, a run requires a few acquisitions and
	// one fault. No fault is required if Plan specifies a plan without faults.
	//
	// A run with insufficient coverage is extended up to four times. The sim and stack tiers extend a run only if
	// Floors is unset or Duration is set. These tiers waive the requirement for one fault if the generated plans
	// contain no faults and both Duration and Faults are unset.
	Floors check.Tally
	// TimingWarnings downgrades minor timing findings (a short delay, an overtaken waiter or slightly excessive server
	// load) to warnings, as redlock chaos does without --strict. [Found.Report] lists the warnings. They fail the run
	// only if they affect more than one plan and more than 1% of all plans. By default, any finding fails the run.
	TimingWarnings bool `json:",omitempty"`
	// Dir is the directory in which failed plans and their histories are saved. If it is empty, nothing is saved.
	Dir string
	// Keep is the maximum number of failed plans to save in Dir. It defaults to 100.
	Keep int
	// Progress, if set, is called after each plan with the results so far.
	Progress func(*Found) `json:"-"`
	// Notify, if set, is called with an explanatory message when a run takes longer than requested. On real-time
	// tiers, it is also called with a one-line reason as soon as a plan becomes invalid (see [Found.InvalidPlans]), fails
	// to start or ends with an error, at most once per plan. Calls never overlap, but may come from another goroutine
	// and must return promptly.
	Notify func(text string) `json:"-"`

	// slowdown is the factor by which the times of each plan are stretched. Zero means 1.
	slowdown int
	// isContinuation says that Found.Next has returned this Config.
	isContinuation bool
	// earlierWarnings counts the warnings of the run that this Config continues.
	earlierWarnings int
}

// Run executes plans on a tier and checks their histories. Call [Found.Err] to find out whether the run passed.
//
// If the run cannot start, Run returns nil and an error. If ctx is cancelled, it returns the partial results along with
// ctx.Err(), and any plan in progress is checked up to the point of interruption.
//
// Simulated tiers run in child processes that re-execute the current binary, so the program must call [Main].
func Run(ctx context.Context, cfg Config) (*Found, error) {
	p, err := cfg.player()
	if err == nil && p.Ready != nil {
		err = p.Ready(ctx)
	}
	// A trial start keeps a program that cannot run as a child from being reported as a crash of the library.
	if err == nil && p.Bubble {
		var b bubbleProcess
		err = cmp.Or(b.start(), b.stop())
	}
	if err != nil {
		return nil, err
	}
	if cfg.Plan != "" { // An extension would stretch the plan, and so replay a different one.
		return runPlans(ctx, nil, cfg, p), ctx.Err()
	}
	return runUntilCovered(ctx, nil, cfg, p), ctx.Err()
}

// RunInTest is like [Run], but executes simulated plans within the test process, using all CPUs. Findings do not fail
// the test automatically, so the caller must check [Found.Err].
//
// On real-time tiers, RunInTest executes a limited number of additional plans if the coverage minimums have not been
// met. If a simulated plan hangs for five minutes, the test panics and prints the plan.
func RunInTest(t *testing.T, cfg Config) *Found {
	t.Helper()
	p, err := cfg.player()
	if err != nil {
		t.Fatal(err)
	}
	return runUntilCovered(t.Context(), t, cfg, p)
}

// maxConsecutiveStartFailures is the number of consecutive plans that may fail to start before a run gives up.
const maxConsecutiveStartFailures = 5

// runPlans runs exactly the plans that cfg asks for.
func runPlans(ctx context.Context, t *testing.T, cfg Config, p Player) *Found {
	all := newFound(cfg, p)
	all.runMorePlans(ctx, t, cfg, p)
	return all
}

// runMorePlans runs the plans that cfg asks for, and adds their results. Real-time plans run sequentially. Simulated
// plans run on all processors: as subtests of t, or in child processes if t is nil.
func (f *Found) runMorePlans(ctx context.Context, t *testing.T, cfg Config, p Player) {
	began := time.Now()
	tookBefore := f.Took
	var mu sync.Mutex
	var next, startFailures atomic.Int64
	runRemaining := func(t *testing.T, runOne planRunner) {
		for ctx.Err() == nil && startFailures.Load() < maxConsecutiveStartFailures {
			i := next.Add(1) - 1
			if cfg.Duration > 0 && time.Since(began) > cfg.Duration || cfg.Duration == 0 && i >= int64(max(cfg.Runs, 1)) {
				return
			}
			plan, err := cfg.plan(p, cfg.Seed+uint64(i))
			o := Outcome{Err: err}
			if err == nil {
				o = runOne(ctx, t, plan)
			}
			if ctx.Err() != nil && o.Header.Version == 0 && !errors.As(o.Err, new(crashError)) {
				return // The run was cancelled before this plan began.
			}
			startFailures.Add(1)
			if o.Header.Version != 0 {
				startFailures.Store(0)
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
		runRemaining(t, cfg.withErrorNotices(p.Play))
		return
	}
	// Plans allocate much short-lived memory. By default the garbage collector would take a quarter of the time.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			if t != nil {
				t.Run(string(cfg.Tier), func(t *testing.T) { runRemaining(t, withWatchdog(p.Play, panicWithAllStacks)) })
				return
			}
			b := bubbleProcess{tier: cfg.Tier}
			runRemaining(nil, b.runPlan)
			if c, ok := errors.AsType[crashError](b.stop()); ok {
				mu.Lock()
				defer mu.Unlock()
				f.addError(fmt.Sprintf("the simulation process failed: %v\n%.2000s", c, c.stderr))
			}
		})
	}
	wg.Wait()
}

// plan returns the plan to run for a seed: cfg.Plan if that is set, and otherwise a generated plan.
func (cfg Config) plan(p Player, seed uint64) (plan fault.Plan, err error) {
	switch {
	case cfg.generatesMaintenance():
		plan = p.maintenance.plan(seed, cfg)
	case cfg.Plan == "":
		plan = p.Plan(seed, cfg)
		if cfg.Work != "" {
			plan = plan.WithWork(cfg.work())
		}
	default:
		plan, err = fault.ParsePlan(cfg.Plan)
		if err == nil && plan.Tier != string(cfg.Tier) {
			err = fmt.Errorf("the plan requires tier %s, but this run uses tier %s", plan.Tier, cfg.Tier)
		}
	}
	return plan.Slower(max(cfg.slowdown, 1)), err
}
