package chaos

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Attack breaks a fleet of the caller's while clients work on it through Lockers
// with the caller's options, and judges what they did: Found.Err is nil if the
// locks kept their promises. All faults are injected that the fleet can suffer
// (see [redlocktest.Fleet.Abilities]), or those of cfg.Faults. For masters that
// are not of a test there is [redlocktest.Before], which touches only the
// network.
//
// cfg.TTL is the TTL of the locks (WithTTL, WithMaxTTL and WithMinQuarantine are set
// from it, and so is WithNodeTimeout, to an eighth), of which a plan takes twenty. Locks have
// names that begin with "chaos/", and are gone at the end. The error is that of
// a configuration that cannot work.
//
// A plan that failed is kept in cfg.Dir (in a test: Dir). Load makes the cfg that
// plays it again.
//
// WithoutRestartGuard and WithoutFencing among the options are not known here:
// C1 and C2 are claimed all the same, and will not be kept.
func Attack(ctx context.Context, fleet *redlocktest.Fleet, cfg Config, opts ...redlock.Option) (*Found, error) {
	cfg, target, can, err := cfg.on(fleet)
	if err != nil {
		return nil, err
	}
	open := func() (*redlock.Locker, error) {
		return redlock.New(fleet.Clients(), append([]redlock.Option{
			redlock.WithTTL(cfg.TTL), redlock.WithMaxTTL(cfg.TTL), redlock.WithMinQuarantine(cfg.TTL), redlock.WithNodeTimeout(cfg.TTL / 8),
		}, opts...)...)
	}
	l, err := open()
	if err != nil {
		return nil, err // before a plan is spent on it
	}
	if err := l.Close(); err != nil {
		return nil, err
	}
	p := Player{
		What: "nodes of yours, with your options", Unit: "plans", Kinds: can,
		Plan: func(seed uint64, cfg Config) fault.Plan {
			return fault.Generate(RealTime(Nodes, seed, cfg.TTL, cfg), cfg.Chosen(can), fleet.Abilities().Tap)
		},
		Play: func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
			return PlayOn(ctx, p, target, admins(fleet), open)
		},
	}
	return enough(ctx, nil, cfg, p), ctx.Err()
}

// on completes cfg for a fleet, and says which faults that can suffer.
func (cfg Config) on(fleet *redlocktest.Fleet) (Config, *procs.Nodes, []fault.Kind, error) {
	cfg.Tier, cfg.Size = Nodes, fleet.Len()
	if cfg.TTL == 0 {
		cfg.TTL = 600 * time.Millisecond
	}
	target := &procs.Nodes{Fleet: fleet}
	can := slices.DeleteFunc(fault.Kinds(), func(k fault.Kind) bool {
		return !target.Can(k, false) || k == fault.Jump && len(cfg.Faults) == 0 // jumps void C1
	})
	if !fleet.Abilities().Empty {
		can = slices.DeleteFunc(can, func(k fault.Kind) bool { return k == fault.KillEmpty || k == fault.Flush })
	}
	if err := cfg.possible(can); err != nil || cfg.Plan == "" {
		return cfg, target, can, err
	}
	p, err := cfg.plan(Player{}, cfg.Seed)
	switch {
	case err != nil:
		err = fmt.Errorf("chaos: %w", err)
	case p.Nodes != cfg.Size:
		err = fmt.Errorf("chaos: the plan is for %d nodes, and the fleet has %d", p.Nodes, cfg.Size)
	}
	return cfg, target, can, err
}

func admins(fleet *redlocktest.Fleet) (clients []redis.UniversalClient) {
	for _, n := range fleet.Nodes() {
		clients = append(clients, n.Client())
	}
	return clients
}
