package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/core"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/redlocktest"
)

func init() {
	registerSimulated(Sim, simPlan, "the library on simulated masters, networks, clocks and processes, in simulated time")
	registerSimulated(Stack, stackPlan, "go-redis and the Lua scripts on embedded nodes, in simulated time")
	Register(Processes, Player{
		What: "redis-server processes behind proxies, with each client in its own process",
		Unit: "plans", findKinds: procs.Kinds, Plan: processPlan,
		Play:  func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome { return Outcome(procs.Play(ctx, p)) },
		Ready: requireServer, maintenance: realTimeMaintenance(3 * time.Second),
	})
}

// requireServer is Player.Ready for the tiers that start redis-server.
func requireServer(context.Context) error {
	if !redlocktest.HasServer() {
		return errors.New("redis-server not found in PATH: install it, for example with apt install redis-server or brew install redis")
	}
	return nil
}

func registerSimulated(tier Tier, plan func(seed uint64, cfg Config) fault.Plan, what string) {
	kinds := sim.Kinds(string(tier))
	works := fault.Works()
	if tier == Sim {
		// Leader election plans use managed service faults, which this tier cannot inject.
		works = slices.DeleteFunc(works, func(work string) bool { return work == fault.LeaderWork })
	}
	Register(tier, Player{
		What: what, Unit: "schedules", Bubble: true, Kinds: kinds, Works: works, maintenance: simulatedMaintenance(),
		Plan: func(seed uint64, cfg Config) fault.Plan {
			p := plan(seed, cfg)
			if len(cfg.Faults) == 0 {
				return p
			}
			return withChosenFaults(p, cfg.Chosen(kinds))
		},
		Play: func(_ context.Context, t *testing.T, p fault.Plan) Outcome { return Outcome(sim.Run(t, p).Result) },
	})
}

// withChosenFaults replaces the faults of a simulated plan by random faults of the given kinds. It also resets the
// settings that were valid only with the original faults.
func withChosenFaults(p fault.Plan, kinds []fault.Kind) fault.Plan {
	p.TTLs = nil // The chosen faults may erase a majority of the nodes, which is unsafe with mixed TTLs.
	p.MinQuarantine = 0
	p.Routine = false
	p.Calm = p.Leases // A request that arrives twice would set a released lease again.
	p = fault.Generate(p, kinds, true)
	for extensions := 0; len(p.Faults) == 0 && extensions < 20; extensions++ { // A short plan may end before its first fault.
		p.Duration += p.TTL
		p = fault.Generate(p, kinds, true)
	}
	return p
}

// simPlan returns the sim tier's plan for a seed. Only a SwarmPlan stays valid if its workload or faults are replaced.
func simPlan(seed uint64, cfg Config) fault.Plan {
	if cfg.Work != "" || len(cfg.Faults) > 0 {
		return sim.SwarmPlan(string(Sim), seed)
	}
	return sim.Plan(seed)
}

// stackPlan returns the stack tier's plan for a seed. The leader workload always gets a hosted plan. Otherwise
// sim.StackPlan chooses, except that a SwarmPlan is needed if cfg replaces the faults, or replaces the workload of a
// plan without leader election.
func stackPlan(seed uint64, cfg Config) fault.Plan {
	if cfg.Work == fault.LeaderWork {
		return sim.HostedPlan(seed)
	}
	p := sim.StackPlan(seed)
	if len(cfg.Faults) > 0 || cfg.Work != "" && p.Work != fault.LeaderWork {
		return sim.SwarmPlan(string(Stack), seed)
	}
	return p
}

// usesHostedPlan reports whether a seed generates a hosted plan, which simulates the faults of managed services. It
// applies only to tiers that have such plans.
func (cfg Config) usesHostedPlan(seed uint64) bool {
	if cfg.Tier == Processes && cfg.Size > 0 {
		return false // A hosted plan chooses its own number of nodes.
	}
	return len(cfg.Faults) == 0 && (stage.DrawsHostedPlan(seed) || cfg.Work == fault.LeaderWork)
}

// processPlan returns the processes tier's plan for a seed. Unless cfg chooses the faults, only hosted plans have
// managed service faults, and only one plan in four may have clock jumps, under which C1 is not guaranteed.
func processPlan(seed uint64, cfg Config) fault.Plan {
	const ttl = 600 * time.Millisecond
	if cfg.usesHostedPlan(seed) {
		return stage.HostedPlan(string(Processes), seed, ttl)
	}
	p := RealTime(Processes, seed, ttl, cfg)
	kinds := cfg.Chosen(procs.Kinds())
	if len(cfg.Faults) == 0 {
		kinds = slices.DeleteFunc(kinds, fault.Kind.Hosted)
	}
	if p.Persist == "none" {
		kinds = Without(kinds, fault.PowerLoss) // Without persistence a power loss is the same as a kill.
	}
	if seed%4 != 3 && len(cfg.Faults) == 0 {
		kinds = Without(kinds, fault.Jump)
	}
	return fault.Generate(p, kinds, true)
}

// RunCore compares the library's vote-counting logic with a reference implementation. It tests every combination and
// ordering of votes for up to five nodes, then random votes for up to nine nodes until cfg.Duration has elapsed.
// Because it acquires no locks, it returns a report section instead of a Found.
func RunCore(ctx context.Context, cfg Config) report.Tier {
	began := time.Now()
	t := report.Tier{Name: string(Core), What: "the vote-counting logic, compared with a reference implementation",
		Unit: "rounds", FirstSeed: cfg.Seed, LastSeed: cfg.Seed}
	c := report.Check{Name: "oracle", Claim: "C1", Verdict: report.OK, Checked: 1}
	addResult := func(what string, r core.Result) {
		t.Runs += r.Rounds
		if r.Wrong != nil {
			c.Verdict, c.Found = report.Violated, 1
			c.Findings = []report.Finding{{Text: fmt.Sprintf("%s: %v", what, r.Wrong), Seed: t.LastSeed}}
		}
	}
	addResult("all combinations and orderings of votes", core.Exhaust(5))
	for ; c.Found == 0 && ctx.Err() == nil && time.Since(began) < cfg.Duration; t.LastSeed++ {
		addResult("random votes", core.Random(t.LastSeed, 10_000))
	}
	t.Took, t.Checks = time.Since(began), []report.Check{c}
	return t
}
