package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Attack tests this library on the given fleet with the given options. It injects faults while clients acquire and
// release locks, then checks the recorded history. [Found.Err] returns nil if all guarantees held. Attack itself
// returns an error if the configuration is invalid, no quorum is available, or ctx is cancelled.
//
// cfg.Faults selects the faults to inject. By default, Attack uses every kind that the fleet supports (see
// [redlocktest.Fleet.Abilities]) except clock jumps and [fault.HostedKinds]. To test existing masters, create the fleet
// with [redlocktest.Before], which disrupts only the network. The script cache of an existing master is flushed only if
// cfg.Faults or cfg.Plan explicitly includes that fault.
//
// Locks use cfg.TTL, and each random plan runs for twenty times that duration. On nodes started by redlocktest, the run
// finishes with the data loss plan described in [Judge]. Lock names start with "chaos/", and no lock keys remain after
// the run.
//
// Attack never calls Bootstrap. Instead, it waits for new nodes to leave quarantine and reports the wait to cfg.Notify.
// The quarantine lasts for cfg.TTL on nodes started by redlocktest. With [redlocktest.Before], it lasts as long as it
// would for the application, which is 10 s by default.
//
// Failed plans are saved in cfg.Dir, which tests can set to the result of [Dir]. Use [Load] to obtain a Config that
// replays a saved plan. Plans do not record opts, so pass the same options when replaying.
//
// If cfg.Work is "maintenance", the only faults are restarts and stalls, and losing a held lock is a violation. This
// workload requires a fleet with persistence (see [redlocktest.Persist]) and, on a heavily loaded machine, a TTL of
// several seconds.
//
// # Options
//
// Pass the same options that your application uses. Attack applies them unchanged, with the following exceptions:
//
//   - WithTTL is overridden by cfg.TTL, or by the TTL in cfg.Plan, so that a long TTL does not prolong the run. To test
//     the application's actual TTL, set cfg.TTL, preferably in a synctest bubble with [redlocktest.Piped].
//   - WithNodeTimeout applies only if the timeout is less than half the validity of the suite's locks. Otherwise, and
//     by default, the node timeout is an eighth of the TTL, reduced further if WithDrift or WithMinQuarantine requires
//     it.
//   - On nodes started by redlocktest, the TTL also overrides WithMaxTTL and WithMinQuarantine. If the nodes already
//     store a different MaxTTL, Attack appends a suffix such as "chaos-600ms:" to the namespace, provided that the ACL
//     allows it. This can leave the original namespace quarantined, so use a new fleet for subsequent tests.
//   - With [redlocktest.Before], WithMaxTTL does not limit the suite's locks. Masters keep their stored MaxTTL, and new
//     masters are initialized with the MaxTTL that the application would have set.
//
// Fencing (C2) is not checked with WithoutFencing or WithBestEffort. Mutual exclusion (C1) is always checked, so a run
// with WithoutRestartGuard or WithBestEffort fails if the nodes lose data. URLs with ?guard=best-effort are rejected.
func Attack(ctx context.Context, fleet *redlocktest.Fleet, cfg Config, opts ...redlock.Option) (*Found, error) {
	cfg, p, err := cfg.forFleet(fleet, true)
	if err != nil {
		return nil, err
	}
	appOpts := withShortTTLIfNeeded(fleet, cfg.TTL, slices.Concat(optionsInURLs(fleet), opts))
	app, err := resolveSettings(fleet, appOpts)
	if err != nil {
		return nil, err
	}
	canErase := fleet.Abilities().Empty
	overrides := overridesForUserNodes
	if canErase {
		overrides = overridesForTestNodes
	}
	suiteOpts := slices.Concat(appOpts, overrides(app, cfg.TTL))
	suite, err := resolveSettings(fleet, suiteOpts)
	if err != nil {
		return nil, fmt.Errorf("chaos: the options are incompatible with a Config.TTL of %v: %w", cfg.TTL, err)
	}
	namespace := app.Keys.Namespace
	// The wait comes before the plans, so that it does not use up cfg.Duration.
	if canErase {
		namespace, err = awaitTestNodes(ctx, fleet, suiteOpts, cfg.Notify)
	} else {
		// New masters permanently store the MaxTTL of the first Locker that asks for a lock.
		err = awaitFleet(ctx, fleet, appOpts, cfg.Notify)
	}
	if err != nil && ctx.Err() == nil {
		return nil, err
	}
	if namespace != app.Keys.Namespace {
		suiteOpts = append(suiteOpts, redlock.WithNamespace(string(namespace)))
		defer deleteLibraryKeys(ctx, fleet, namespace)
	}
	p.What = "your own nodes, with your Locker options"
	// The replay command leaves out the URLs, which may hold passwords. It names the namespace, because it would
	// otherwise attack another fleet.
	p.replayFormat = "redlock chaos replay %s --nodes URL,…" + strings.ReplaceAll(app.Keys.Namespace.Flag(), "%", "%%")
	if canErase { // The command refuses plans that erase nodes.
		p.replayFormat = "to replay: pass the Config returned by chaos.Load(%q, cfg) to chaos.Attack, with the same options"
	}
	open := func() (*redlock.Locker, error) { return openLocker(fleet, suiteOpts) }
	p.Play = runnerWithSettings(fleet, open, suite)
	found := runUntilCovered(ctx, nil, cfg, p)
	if canErase && cfg.wantsDataLoss() {
		missed := runDataLossPlan(ctx, cfg, p, found)
		// A miss hides a violation only if the options give up the protection against data loss.
		if missed && !app.RestartGuard {
			found.addCheck(untestedDataLoss(cfg.Seed, dataLossMissed))
		}
	}
	return found, ctx.Err()
}

// runnerWithSettings returns Attack's Player.Play. Its histories tell the checkers about the settings of the Lockers
// that open returns.
func runnerWithSettings(fleet *redlocktest.Fleet, open procs.Opener, s *settings.Locker) planRunner {
	target := &procs.Nodes{Fleet: fleet}
	return func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
		p.Drift = s.DriftFactor
		p.Fencing = p.Fencing && s.Fencing
		o := PlayOn(ctx, p, target, procs.Admins(fleet), open)
		// The checkers assume the default node timeout, and allow eight round trips for a grant. That time has to cover
		// the two longer timeouts for which a grant can wait during a fault.
		o.Header.RoundTrip += s.NodeTimeout / 4
		return o
	}
}

// openLocker returns a new Locker on a fleet.
func openLocker(fleet *redlocktest.Fleet, opts []redlock.Option) (*redlock.Locker, error) {
	addresses, _ := address.ParseList(fleet.URLs()) // The fleet has checked its URLs.
	if address.GroupCount(addresses) > 1 {
		return nil, errors.New("chaos: the ?groups= URL parameter is not supported, because the suite tests a single fleet: " +
			"remove it and use a separate namespace for the test")
	}
	if address.IsBestEffort(addresses) {
		return nil, errors.New("chaos: the suite checks guarantees that best-effort mode does not " +
			"provide: remove ?guard=best-effort from the URL")
	}
	// Only a URL can name the hash slot of a node; a go-redis client cannot.
	if slices.ContainsFunc(addresses, func(a *address.Address) bool { return a.HashSlot != nil }) {
		return redlock.Open(fleet.URLs(), opts...)
	}
	return redlock.New(fleet.Clients(), opts...)
}

// optionsInURLs returns the Locker options that the URLs of a fleet contain. A Locker that is made from the fleet's
// go-redis clients would otherwise miss them.
func optionsInURLs(fleet *redlocktest.Fleet) (opts []redlock.Option) {
	addresses, _ := address.ParseList(fleet.URLs()) // The fleet has checked its URLs.
	for _, a := range addresses {
		if a.Namespace != "" {
			opts = append(opts, redlock.WithNamespace(a.Namespace))
		}
		if a.Guard == address.GuardWitness {
			opts = append(opts, redlock.WithWitnessGuard())
		}
	}
	return opts
}

// forFleet completes and validates cfg for a fleet. It also returns a Player that generates plans from the faults that
// the fleet supports. The caller has to set the Player's Play.
func (cfg Config) forFleet(fleet *redlocktest.Fleet, tokens bool) (Config, Player, error) {
	cfg.Tier = Nodes
	cfg.Size = fleet.Len()
	cfg.TTL = cmp.Or(cfg.TTL, 600*time.Millisecond)
	target, abilities := &procs.Nodes{Fleet: fleet}, fleet.Abilities()
	supported := target.Injectors(abilities).Kinds()
	candidates := supported
	if len(cfg.Faults) == 0 {
		// Clock jumps are opt-in, because mutual exclusion (C1) is not guaranteed under them.
		candidates = Without(candidates, fault.Jump)
		// Managed service faults are opt-in, because they would change the plan of every seed.
		candidates = slices.DeleteFunc(candidates, fault.Kind.Hosted)
		if !abilities.Empty {
			candidates = Without(candidates, fault.ScriptFlush) // It would also delete the scripts of other applications.
		}
	}
	player := Player{Unit: "plans", Kinds: candidates, Can: target.Can, Plan: func(seed uint64, cfg Config) fault.Plan {
		p := RealTime(Nodes, seed, cfg.TTL, cfg)
		p.Fencing = tokens
		return fault.Generate(p, cfg.Chosen(candidates), abilities.Tap)
	}}
	player.maintenance = realTimeMaintenance(cfg.TTL)
	if cfg.TTL < fault.ShortestTTL || cfg.TTL > fault.LongestTTL {
		return cfg, player, fmt.Errorf("chaos: ttl %v: must be between %v and %v", cfg.TTL, fault.ShortestTTL, fault.LongestTTL)
	}
	if err := cfg.checkMaintenance(player); err != nil {
		return cfg, player, err
	}
	if err := cfg.checkSizeAndFaults(candidates); err != nil || cfg.Plan == "" {
		return cfg, player, err
	}
	p, err := cfg.plan(player, cfg.Seed)
	if err != nil {
		return cfg, player, fmt.Errorf("chaos: %w", err)
	}
	if p.Nodes != cfg.Size {
		return cfg, player, fmt.Errorf("chaos: the plan requires %d nodes, but the fleet has %d", p.Nodes, cfg.Size)
	}
	cfg.TTL = p.TTL // The checkers take their bounds from the plan.
	if err := checkFaultsSupported(p, supported); err != nil {
		return cfg, player, err
	}
	return cfg, player, player.checkFailpoints(p)
}

// checkFaultsSupported returns an error if a plan has a fault whose kind is not among kinds.
func checkFaultsSupported(p fault.Plan, kinds []fault.Kind) error {
	for _, f := range p.Faults {
		if !slices.Contains(kinds, f.Kind) {
			return fmt.Errorf("chaos: cannot inject the plan's fault %q: %w", f, unsupportedFault(Tier(p.Tier), f.Kind, kinds))
		}
	}
	return nil
}

// PlayOn executes a plan against running nodes. The clients run in the current process, share two Lockers and use an
// in-memory store. PlayOn waits for a quorum before it starts. If you have just started the nodes, you can call
// Bootstrap to avoid this wait.
func PlayOn(ctx context.Context, p fault.Plan, target nemesis.Target, nodes []redis.UniversalClient, open func() (*redlock.Locker, error)) Outcome {
	// The clients share the first two Lockers. The third acquires locks only after all faults are healed.
	lockers := make([]*redlock.Locker, 3)
	for i := range lockers {
		l, err := open()
		if err != nil {
			return Outcome{Err: err}
		}
		defer l.Close()
		lockers[i] = l
	}
	if err := awaitQuorum(ctx, lockers[2].Ready, nil); err != nil {
		return Outcome{Err: err}
	}
	visitor := procs.Opener(open).Visitor
	s := inProcessStage(p, target, workload.Redlock{Locker: lockers[2]}, func(client int) workload.Locker {
		if stage.IsBrief(p, client) {
			return workload.Brief{Open: visitor}
		}
		return workload.Redlock{Locker: lockers[client%2], Heir: func() *redlock.Locker { return lockers[(client+1)%2] }}
	})
	s.Visitor = visitor
	s.Left = func(ctx context.Context) ([]string, error) {
		return procs.Clients(nodes).LeftIn(ctx, settingsOf(lockers[2]).Keys)
	}
	// The caller's masters may have other clients, whose scripts would distort the count.
	if p.Tier != string(Nodes) {
		s.Scripts = procs.Clients(nodes).Scripts
	}
	return Outcome(s.Play(ctx))
}

// inProcessStage returns a Stage whose clients are goroutines and whose store is in memory. lockerOf may return the
// same Locker for several clients.
func inProcessStage(p fault.Plan, target nemesis.Target, fresh workload.Locker, lockerOf func(client int) workload.Locker) *stage.Stage {
	log, store := history.NewLog(nil), &workload.Memory{Checks: p.Fencing}
	return &stage.Stage{Plan: p, Target: target, Store: store, Log: log, Fresh: fresh, Work: func(ctx context.Context) {
		var wg sync.WaitGroup
		for n := 1; n <= p.Clients; n++ {
			wg.Go(func() { stage.Worker(p, n, lockerOf(n), store, log).Run(ctx) })
		}
		wg.Wait()
	}}
}
