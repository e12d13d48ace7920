package chaos

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/internal/test/process"
)

// Tier is an environment in which plans run. All tiers share the same workloads, history format and checkers, and each
// supports a subset of the faults.
type Tier string

// The tiers are listed from the fastest to the most realistic.
const (
	// Core compares the vote-counting logic with a reference implementation. It uses neither plans nor a clock. See
	// [RunCore].
	Core Tier = "core"
	// Sim runs the library on simulated nodes, in simulated time.
	Sim Tier = "sim"
	// Stack runs go-redis and the Lua scripts on embedded nodes, in simulated time.
	Stack Tier = "stack"
	// Processes runs redis-server processes behind proxies, with each client in its own process.
	Processes Tier = "processes"
	// Cluster runs a Redis Cluster of redis-server processes, with hash slots acting as nodes.
	Cluster Tier = "cluster"
	// Sentinel runs one master, two replicas and three Sentinels as redis-server processes.
	Sentinel Tier = "sentinel"
	// Docker runs redis-server in containers. Import chaos/docker to register it.
	Docker Tier = "docker"
	// Nodes uses the caller's own nodes; see [Attack].
	Nodes Tier = "nodes"
)

// Player implements a tier. For each seed, a run calls Plan, passes the result to Play, and checks the history that
// Play returns.
type Player struct {
	// What is a one-line description of the tier.
	What string
	// Unit is the plural noun that reports use for the tier's plans, such as "schedules".
	Unit string
	// Bubble indicates that Play runs in a synctest bubble and therefore requires a *testing.T.
	Bubble bool
	// Kinds are the faults that the tier supports.
	Kinds []fault.Kind
	// Can, if set, is the Can method of the tier's fault injection target. It is used to reject plans that trigger a
	// fault at a [fault.Point] when the tier can inject that fault only at a fixed time.
	Can func(kind fault.Kind, atPoint bool) bool
	// Works lists the workloads that the tier supports. If it is nil, all workloads are supported.
	Works []string
	// Plan generates the plan for a seed.
	Plan func(seed uint64, cfg Config) fault.Plan
	// Play executes a single plan. t may be nil unless Bubble is set.
	Play func(ctx context.Context, t *testing.T, p fault.Plan) Outcome
	// Ready, if set, checks the tier's prerequisites. Its error describes what is missing on this machine and how to
	// install it.
	Ready func(ctx context.Context) error

	// replayFormat formats the advice on how to replay a saved plan, with one verb for the path. If it is empty, the
	// advice is "redlock chaos replay".
	replayFormat string
	// subject is the name of the lock implementation that Judge tests. It is empty for this library.
	subject string
	// findKinds, if set, computes the Kinds on demand. Computing them may start a server, which must not happen merely
	// because a program imports this package.
	findKinds func() []fault.Kind
	// maintenance generates the plans of fault.MaintenanceWork. It is nil on a tier that has none.
	maintenance *maintenancePlanner
}

// Outcome contains the history recorded for a single plan. Header is empty if the plan was not executed.
type Outcome struct {
	Header  history.Header
	Records []history.Record
	// Err reports a failure in the suite itself, such as a fault that could not be injected. If it is set, the history
	// covers only part of the plan.
	Err error
}

var players = map[Tier]Player{}

// Register adds a tier. Call it from an init function of the package that implements the tier.
func Register(t Tier, p Player) { players[t] = p }

// Known reports whether a tier is registered.
func Known(t Tier) bool { _, known := players[t]; return known }

// Kinds returns the faults that a tier supports on this machine, or nil if the tier is not registered.
func Kinds(t Tier) []fault.Kind {
	if find := players[t].findKinds; find != nil {
		return find()
	}
	return slices.Clone(players[t].Kinds)
}

// player returns the Player of cfg.Tier, or an error if the tier cannot do what cfg asks for. A run that silently left
// out requested faults would prove nothing.
func (cfg Config) player() (Player, error) {
	p, known := players[cfg.Tier]
	if !known {
		return p, fmt.Errorf("chaos: tier %q is not registered: check the name, or import the package that registers it", cfg.Tier)
	}
	p.Kinds = Kinds(cfg.Tier)
	if work := cfg.work(); p.Works != nil && !slices.Contains(p.Works, work) || !slices.Contains(fault.Works(), work) {
		return p, fmt.Errorf("chaos: tier %s does not support the %s workload", cfg.Tier, work)
	}
	if err := cfg.checkMaintenance(p); err != nil {
		return p, err
	}
	if err := cfg.checkSizeAndFaults(p.Kinds); err != nil || cfg.Plan == "" {
		return p, err
	}
	plan, err := cfg.plan(p, cfg.Seed)
	if err != nil {
		return p, fmt.Errorf("chaos: %w", err)
	}
	if p.Kinds != nil { // A tier that another package registers need not list its kinds.
		if err := checkFaultsSupported(plan, p.Kinds); err != nil {
			return p, err
		}
	}
	return p, p.checkFailpoints(plan)
}

// checkFailpoints returns an error if a plan has a fault at a failpoint, and the tier cannot inject it there.
func (p Player) checkFailpoints(plan fault.Plan) error {
	if p.Can == nil {
		return nil
	}
	for _, f := range plan.Faults {
		if f.On != nil && !p.Can(f.Kind, true) {
			return fmt.Errorf("chaos: cannot inject the plan's fault %q: tier %s does not support %s at a"+
				" failpoint; schedule it at a fixed time instead",
				f, plan.Tier, f.Kind)
		}
	}
	return nil
}

// Exclusive is the Config.Work value for a workload that uses only exclusive locks.
const Exclusive = "exclusive"

// work returns cfg.Work as plans spell it, where Exclusive is the empty string.
func (cfg Config) work() string {
	if cfg.Work == Exclusive {
		return ""
	}
	return cfg.Work
}

// isSimulated reports whether the tier is sim or stack. Their seeds select a random subset of the faults and features.
func (cfg Config) isSimulated() bool { return cfg.Tier == Sim || cfg.Tier == Stack }

// Possible returns an error if the tier does not support the configuration on this machine.
func (cfg Config) Possible() error {
	_, err := cfg.player()
	return err
}

func (cfg Config) checkSizeAndFaults(supported []fault.Kind) error {
	if cfg.Size > fault.MaxNodes {
		return fmt.Errorf("chaos: %d nodes requested, but the maximum is %d", cfg.Size, fault.MaxNodes)
	}
	if cfg.Tier == Cluster && cfg.Size != 0 && (cfg.Size < fault.MinClusterNodes || cfg.Size > fault.MaxClusterNodes) {
		return fmt.Errorf("chaos: %d nodes requested, but tier cluster requires %d to %d",
			cfg.Size, fault.MinClusterNodes, fault.MaxClusterNodes)
	}
	if cfg.Tier == Sentinel && cfg.Size > 1 {
		return fmt.Errorf("chaos: %d nodes requested, but tier sentinel supports only 1", cfg.Size)
	}
	for _, k := range cfg.Faults {
		if !slices.Contains(supported, k) {
			return fmt.Errorf("chaos: %w", unsupportedFault(cfg.Tier, k, supported))
		}
	}
	return nil
}

// unsupportedFault returns the error for a fault that a tier cannot inject. If the cause is libfaketime, the error says
// what to install.
func unsupportedFault(tier Tier, kind fault.Kind, supported []fault.Kind) error {
	if tier == Processes && kind == fault.Jump {
		if err := process.CheckFaketime(); err != nil {
			return fmt.Errorf("tier %s does not support %s in this environment: %w", tier, kind, err)
		}
	}
	return fmt.Errorf("tier %s does not support %s in this environment; supported faults: %v", tier, kind, supported)
}

// floors returns cfg.Floors, or the defaults if none is set. The defaults require a few locks, and one fault unless
// cfg.Plan has none.
func (cfg Config) floors() check.Tally {
	if !cfg.Floors.None() {
		return cfg.Floors
	}
	minimums := check.Tally{Holds: 5, Injected: 1}
	work := cfg.Work
	if p, err := fault.ParsePlan(cfg.Plan); err == nil {
		work = p.Work
		minimums.Injected = min(minimums.Injected, len(p.Faults))
	}
	if work == fault.MinHoldWork { // Only a MinHold that Unlock has confirmed is checked.
		minimums.MinHolds = 1
	}
	if work == fault.LeaderWork {
		minimums.Terms = 1
	}
	// In real time a hosted plan ends before the check "leader" can report that no leader was elected.
	if work == fault.LeaderWork && cfg.Plan == "" && cfg.Tier == Processes && cfg.usesHostedPlan(cfg.Seed) {
		minimums.Reelected = 1
	}
	return minimums
}

// Header returns the history header for running p against this library.
func Header(p fault.Plan) history.Header { return stage.Header(p) }

// RealTime returns a plan without faults for a tier that runs in real time. Add the faults with [fault.Generate].
func RealTime(t Tier, seed uint64, ttl time.Duration, cfg Config) fault.Plan {
	p := fault.Plan{
		Tier: string(t), Seed: seed, Nodes: 5, Clients: 6, Names: 2, TTL: ttl, MaxTTL: ttl, Drift: 0.01,
		Duration: 20 * ttl, Persist: [...]string{"none", "everysec", "always"}[seed%3], Guard: true, Fencing: true,
	}.WithWork(fault.DrawWork(seed))
	if cfg.Size > 0 {
		p.Nodes = cfg.Size
	}
	if p.Persist == "none" && slices.Contains(cfg.Faults, fault.PowerLoss) {
		p.Persist = "everysec" // Without persistence a power loss is the same as a kill.
	}
	return p
}

// Chosen returns the elements of can that are listed in cfg.Faults, or all of them if cfg.Faults is empty.
func (cfg Config) Chosen(can []fault.Kind) []fault.Kind {
	if len(cfg.Faults) == 0 {
		return can
	}
	return slices.DeleteFunc(slices.Clone(can), func(k fault.Kind) bool { return !slices.Contains(cfg.Faults, k) })
}

// Without returns a copy of kinds with the given kind removed.
func Without(kinds []fault.Kind, not fault.Kind) []fault.Kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k fault.Kind) bool { return k == not })
}
