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
	"github.com/quorumlock/redlock/internal/address"
	"github.com/quorumlock/redlock/internal/engine"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Attack breaks a fleet of the caller's while clients work on it through Lockers
// with the caller's options, and judges what they did: Found.Err is nil if the
// locks kept their promises. All faults are injected that the fleet can suffer
// (see [redlocktest.Fleet.Abilities]) but jumps and [fault.HostedKinds], or those of
// cfg.Faults. For masters that are not of a test there is [redlocktest.Before], which touches
// only the network; their script cache is flushed only if cfg.Faults or cfg.Plan says so.
//
// cfg.TTL is the TTL of the locks (WithTTL and WithMaxTTL are set from it, and so is
// WithNodeTimeout, to an eighth), of which a plan takes twenty. Locks have names that begin
// with "chaos/", and are gone at the end. The error is that of a configuration that cannot
// work, of nodes of which no majority votes, or of ctx.
//
// With the Work "maintenance" nodes only restart and stall, and no held lock may be lost. The fleet
// has to keep its data then (see [redlocktest.Persist]), and a busy machine needs a TTL of some seconds.
//
// Attack never calls Bootstrap: it waits until the quarantine of new nodes is over, and tells
// cfg.Notify so. That takes cfg.TTL on nodes that redlocktest has started, and the default
// of WithMinQuarantine, 10 s, behind [redlocktest.Before].
//
// A plan that failed is kept in cfg.Dir (in a test: Dir). Load makes the cfg that
// plays it again.
//
// WithoutRestartGuard, WithoutFencing and WithBestEffort among the options are not known here:
// C1 and C2 are claimed all the same, and will not be kept. URLs with ?guard=best-effort are refused.
func Attack(ctx context.Context, fleet *redlocktest.Fleet, cfg Config, opts ...redlock.Option) (*Found, error) {
	cfg, p, err := cfg.on(fleet, true)
	if err != nil {
		return nil, err
	}
	defaults := []redlock.Option{redlock.WithTTL(cfg.TTL), redlock.WithMaxTTL(cfg.TTL), redlock.WithNodeTimeout(cfg.TTL / 8)}
	// Only nodes of a test can be emptied, and need a short quarantine. Any other node may have
	// forgotten locks that are much longer than those of the suite.
	if fleet.Abilities().Empty {
		defaults = append(defaults, redlock.WithMinQuarantine(cfg.TTL))
	}
	opts = slices.Concat(defaults, optionsInURLs(fleet), opts)
	open, err := openerOf(fleet, opts)
	if err != nil {
		return nil, err
	}
	l, err := open()
	if err != nil {
		return nil, err // before a plan is spent on it
	}
	// The wait comes before the plans, so that it does not use up cfg.Duration.
	err = errors.Join(awaitQuorum(ctx, l.Ready, cfg.Notify), l.Close())
	if err != nil && ctx.Err() == nil {
		return nil, err
	}
	p.What = "nodes of yours, with your options"
	// The advice leaves out the URLs, which may hold passwords. Without the namespace it would attack another fleet.
	p.again = "redlock chaos replay %s --nodes URL,…" + strings.ReplaceAll(keysOf(l).Namespace.Flag(), "%", "%%")
	target := &procs.Nodes{Fleet: fleet}
	p.Play = func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
		return PlayOn(ctx, p, target, procs.Admins(fleet), open)
	}
	return enough(ctx, nil, cfg, p), ctx.Err()
}

// openerOf returns the function that makes a Locker on a fleet.
func openerOf(fleet *redlocktest.Fleet, opts []redlock.Option) (procs.Opener, error) {
	addresses, _ := address.ParseList(fleet.URLs()) // The fleet has checked its URLs.
	if address.GroupCount(addresses) > 1 {
		return nil, errors.New("chaos: the suite plays on one fleet: leave ?groups= out, and give it a namespace of its own")
	}
	if address.IsBestEffort(addresses) {
		return nil, errors.New("chaos: the suite checks promises that best effort does not make: leave ?guard=best-effort out")
	}
	// A client cannot say which hash slot it stands for.
	if slices.ContainsFunc(addresses, func(a *address.Address) bool { return a.HashSlot != nil }) {
		return func() (*redlock.Locker, error) { return redlock.Open(fleet.URLs(), opts...) }, nil
	}
	return func() (*redlock.Locker, error) { return redlock.New(fleet.Clients(), opts...) }, nil
}

// keysOf returns the namespace and the key prefix of a Locker.
func keysOf(l *redlock.Locker) keyspace.Space {
	return (*engine.Ref)(l).Acquirer().Group.Settings.Keys
}

// optionsInURLs returns what the URLs of a fleet say about locks. Its clients cannot carry that.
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

// on completes cfg for a fleet, and begins its Player: with the faults that the fleet can suffer, and plans of these.
func (cfg Config) on(fleet *redlocktest.Fleet, tokens bool) (Config, Player, error) {
	cfg.Tier = Nodes
	cfg.Size = fleet.Len()
	cfg.TTL = cmp.Or(cfg.TTL, 600*time.Millisecond)
	target, able := &procs.Nodes{Fleet: fleet}, fleet.Abilities()
	suffers := slices.DeleteFunc(fault.Kinds(), func(k fault.Kind) bool {
		empties := k == fault.KillEmpty || k == fault.Flush
		return !target.Can(k, false) || empties && !able.Empty
	})
	can := suffers
	if len(cfg.Faults) == 0 {
		// Jumps have to be asked for, because they void C1.
		can = Without(can, fault.Jump)
		// The faults of rented endpoints have to be asked for, because they would change the plan of every seed.
		can = slices.DeleteFunc(can, fault.Kind.Hosted)
		if !able.Empty {
			can = Without(can, fault.ScriptFlush) // It would delete the scripts of other programs too.
		}
	}
	player := Player{Unit: "plans", Kinds: can, Plan: func(seed uint64, cfg Config) fault.Plan {
		p := RealTime(Nodes, seed, cfg.TTL, cfg)
		p.Fencing = tokens
		return fault.Generate(p, cfg.Chosen(can), able.Tap)
	}}
	player.maintenance = realTimeMaintenance(cfg.TTL)
	if cfg.TTL < fault.ShortestTTL || cfg.TTL > fault.LongestTTL {
		return cfg, player, fmt.Errorf("chaos: ttl %v: must be from %v to %v", cfg.TTL, fault.ShortestTTL, fault.LongestTTL)
	}
	if err := cfg.possibleMaintenance(player); err != nil {
		return cfg, player, err
	}
	if err := cfg.possible(can); err != nil || cfg.Plan == "" {
		return cfg, player, err
	}
	p, err := cfg.plan(player, cfg.Seed)
	if err != nil {
		return cfg, player, fmt.Errorf("chaos: %w", err)
	}
	if p.Nodes != cfg.Size {
		return cfg, player, fmt.Errorf("chaos: the plan is for %d nodes, and the fleet has %d", p.Nodes, cfg.Size)
	}
	return cfg, player, playable(p, suffers)
}

// playable refuses a plan that has a fault of another kind than these.
func playable(p fault.Plan, kinds []fault.Kind) error {
	for _, f := range p.Faults {
		if !slices.Contains(kinds, f.Kind) {
			return fmt.Errorf("chaos: the plan has the fault %q, and tier %s cannot do %s here: it can %v", f, p.Tier, f.Kind, kinds)
		}
	}
	return nil
}

// PlayOn plays a plan on nodes that are there, with clients in this process,
// which share two Lockers, and the store in its memory. It waits until a majority
// of the nodes votes: whoever has started them may call Bootstrap before.
func PlayOn(ctx context.Context, p fault.Plan, target nemesis.Target, nodes []redis.UniversalClient, open func() (*redlock.Locker, error)) Outcome {
	lockers := make([]*redlock.Locker, 3) // the third has seen no fault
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
	s := inProcess(p, target, nodes, workload.Redlock{Locker: lockers[2]}, func(client int) workload.Locker {
		if stage.IsBrief(p, client) {
			return workload.Brief{Open: visitor}
		}
		return workload.Redlock{Locker: lockers[client%2], Heir: func() *redlock.Locker { return lockers[(client+1)%2] }}
	})
	s.Visitor = visitor
	s.Left = func(ctx context.Context) ([]string, error) {
		return procs.Clients(nodes).LeftIn(ctx, keysOf(lockers[2]))
	}
	if p.Tier != string(Nodes) { // masters of the caller's may have other clients
		s.Scripts = procs.Clients(nodes).Scripts
	}
	return Outcome(s.Play(ctx))
}

// inProcess is the stage of clients in this process, with the store in its memory. They may share Lockers.
func inProcess(p fault.Plan, target nemesis.Target, nodes procs.Clients,
	fresh workload.Locker, of func(client int) workload.Locker,
) *stage.Stage {
	log, store := history.NewLog(nil), &workload.Memory{Checks: p.Fencing}
	return &stage.Stage{Plan: p, Target: target, Store: store, Log: log, Fresh: fresh, Left: nodes.Left, Work: func(ctx context.Context) {
		var wg sync.WaitGroup
		for n := 1; n <= p.Clients; n++ {
			wg.Go(func() { stage.Worker(p, n, of(n), store, log).Run(ctx) })
		}
		wg.Wait()
	}}
}
