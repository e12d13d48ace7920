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
)

// Tier is a way to play plans. All have the same faults, as far as they can do
// them, the same workloads, histories and checkers.
type Tier string

// The tiers, from the fastest to the one that is closest to a data centre.
const (
	Core      Tier = "core"      // the decision core against an oracle: no plans, no time
	Sim       Tier = "sim"       // the library on simulated nodes, in simulated time
	Stack     Tier = "stack"     // go-redis and the Lua scripts on embedded nodes, in simulated time
	Processes Tier = "processes" // redis-server processes behind proxies, clients that are processes
	Cluster   Tier = "cluster"   // a Redis Cluster of redis-server processes, in which a node is a hash slot
	Sentinel  Tier = "sentinel"  // one master with two replicas behind Sentinels, all redis-server processes
	Docker    Tier = "docker"    // redis-server in containers: import chaos/docker for it
	Nodes     Tier = "nodes"     // nodes of the caller's: see Attack
)

// Player plays the plans of a tier.
type Player struct {
	What   string // plays what, in a line
	Unit   string // what a plan is called
	Bubble bool   // in a synctest bubble, so that Play needs a *testing.T
	Kinds  []fault.Kind
	Works  []string // of plans; none for all
	Plan   func(seed uint64, cfg Config) fault.Plan
	Play   func(ctx context.Context, t *testing.T, p fault.Plan) Outcome
	// Ready, if set, says what is missing to play here, and what to do about it.
	Ready func(ctx context.Context) error

	again string // how to play a plan again that was kept, with a verb for its file; empty for the command
	// findKinds, if set, gives the Kinds when they are needed. That may start a server, which no program may do just
	// because it imports this package.
	findKinds func() []fault.Kind
	// maintenance makes the plans of fault.MaintenanceWork. It is nil on a tier that has none.
	maintenance *maintenance
}

// Outcome is what became of a plan.
type Outcome struct {
	Header  history.Header
	Records []history.Record
	// Err is what could not be done: the run proves less than it says. With an
	// empty Header nothing was played.
	Err error
}

var players = map[Tier]Player{}

// Register adds a tier. It is for init functions of packages that bring one.
func Register(t Tier, p Player) { players[t] = p }

// Known says whether plans can be played on a tier here.
func Known(t Tier) bool { _, known := players[t]; return known }

// Kinds are the faults that a tier can do here; none for one that is not known.
func Kinds(t Tier) []fault.Kind {
	if find := players[t].findKinds; find != nil {
		return find()
	}
	return slices.Clone(players[t].Kinds)
}

// player is that of the tier, if it can do what is asked for: a run without the
// faults that it was to have would prove nothing.
func (cfg Config) player() (Player, error) {
	p, known := players[cfg.Tier]
	if !known {
		return p, fmt.Errorf("chaos: no tier %q is registered here", cfg.Tier)
	}
	p.Kinds = Kinds(cfg.Tier)
	if work := cfg.work(); p.Works != nil && !slices.Contains(p.Works, work) || !slices.Contains(fault.Works(), work) {
		return p, fmt.Errorf("chaos: tier %s cannot work on %s", cfg.Tier, work)
	}
	if err := cfg.possibleMaintenance(p); err != nil {
		return p, err
	}
	if err := cfg.possible(p.Kinds); err != nil || cfg.Plan == "" {
		return p, err
	}
	plan, err := cfg.plan(p, cfg.Seed)
	if err != nil {
		return p, fmt.Errorf("chaos: %w", err)
	}
	if p.Kinds == nil { // A tier of another program need not list them.
		return p, nil
	}
	return p, playable(plan, p.Kinds)
}

// Exclusive is the Work of clients that take locks of their own only.
const Exclusive = "exclusive"

// work is Work as plans have it.
func (cfg Config) work() string {
	if cfg.Work == Exclusive {
		return ""
	}
	return cfg.Work
}

// isSimulated says whether the tier is one of the two whose seeds draw a random subset of everything.
func (cfg Config) isSimulated() bool { return cfg.Tier == Sim || cfg.Tier == Stack }

// Possible says why the tier cannot do what is asked for here, nil if it can.
func (cfg Config) Possible() error {
	_, err := cfg.player()
	return err
}

func (cfg Config) possible(can []fault.Kind) error {
	if cfg.Size > fault.MaxNodes {
		return fmt.Errorf("chaos: %d nodes: at most %d", cfg.Size, fault.MaxNodes)
	}
	if cfg.Tier == Cluster && cfg.Size != 0 && (cfg.Size < fault.MinClusterNodes || cfg.Size > fault.MaxClusterNodes) {
		return fmt.Errorf("chaos: %d nodes: tier cluster has %d to %d", cfg.Size, fault.MinClusterNodes, fault.MaxClusterNodes)
	}
	if cfg.Tier == Sentinel && cfg.Size > 1 {
		return fmt.Errorf("chaos: %d nodes: tier sentinel has 1", cfg.Size)
	}
	for _, k := range cfg.Faults {
		if !slices.Contains(can, k) {
			return fmt.Errorf("chaos: tier %s cannot do %s here: it can %v", cfg.Tier, k, can)
		}
	}
	return nil
}

// floors are those of the configuration, or low ones: somebody has had locks, and
// something was broken, unless the plan says otherwise.
func (cfg Config) floors() check.Tally {
	if !cfg.Floors.None() {
		return cfg.Floors
	}
	least := check.Tally{Holds: 5, Injected: 1}
	work := cfg.Work
	if p, err := fault.ParsePlan(cfg.Plan); err == nil {
		work = p.Work
		least.Injected = min(least.Injected, len(p.Faults))
	}
	if work == fault.MinHoldWork { // Only a MinHold that Unlock has confirmed is checked.
		least.MinHolds = 1
	}
	if work == fault.LeaderWork {
		least.Terms = 1
	}
	// In real time a hosted plan ends before the check "leader" can object to a vacant office.
	if work == fault.LeaderWork && cfg.Plan == "" && cfg.Tier == Processes && cfg.playsHostedPlan(cfg.Seed) {
		least.Reelected = 1
	}
	return least
}

// Header is that of a plan for this library.
func Header(p fault.Plan) history.Header { return stage.Header(p) }

// RealTime is the start of a plan for a tier that does not simulate: one whose
// faults are still to be generated.
func RealTime(t Tier, seed uint64, ttl time.Duration, cfg Config) fault.Plan {
	p := fault.Plan{
		Tier: string(t), Seed: seed, Nodes: 5, Clients: 6, Names: 2, TTL: ttl, MaxTTL: ttl, Drift: 0.01,
		Duration: 20 * ttl, Persist: [...]string{"none", "everysec", "always"}[seed%3], Guard: true, Fencing: true,
	}.WithWork(fault.DrawWork(seed))
	if cfg.Size > 0 {
		p.Nodes = cfg.Size
	}
	if p.Persist == "none" && slices.Contains(cfg.Faults, fault.PowerLoss) {
		p.Persist = "everysec" // or it would be a kill
	}
	return p
}

// Chosen are the kinds of faults that were asked for, of those that a tier can
// do.
func (cfg Config) Chosen(can []fault.Kind) []fault.Kind {
	if len(cfg.Faults) == 0 {
		return can
	}
	return slices.DeleteFunc(slices.Clone(can), func(k fault.Kind) bool { return !slices.Contains(cfg.Faults, k) })
}

// Without is a list of kinds but for one.
func Without(kinds []fault.Kind, not fault.Kind) []fault.Kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k fault.Kind) bool { return k == not })
}
