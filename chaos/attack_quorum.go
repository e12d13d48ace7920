package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var errOtherMaxTTL = errors.New("chaos: the nodes store another MaxTTL")

// awaitFleet is awaitQuorum for a temporary Locker with the given options.
func awaitFleet(ctx context.Context, fleet *redlocktest.Fleet, opts []redlock.Option, notify func(string)) error {
	locker, err := openLocker(fleet, opts)
	if err != nil {
		return err
	}
	err = awaitQuorum(ctx, locker.Ready, notify)
	return errors.Join(err, locker.Close())
}

// awaitTestNodes is awaitFleet for nodes that redlocktest has started. It returns the options for the plans.
//
// The checkers assume that a quarantine lasts one TTL, but the test may already have given the nodes another MaxTTL.
// Each namespace has its own MaxTTL, so the plans then move to a separate namespace. They do not move otherwise,
// because Bootstrap would later mistake the keys of that namespace for locks.
func awaitTestNodes(ctx context.Context, fleet *redlocktest.Fleet, opts []redlock.Option, notify func(string)) ([]redlock.Option, error) {
	locker, err := openLocker(fleet, opts)
	if err != nil {
		return opts, err
	}
	s := settingsOf(locker)
	// The TTL is part of the name because a later run may have another TTL.
	separate := keyspace.Namespace(fmt.Sprintf("%schaos-%dms:", s.Keys.Namespace, s.TTL.Milliseconds()))
	ready := func(ctx context.Context) error {
		err := locker.Ready(ctx)
		hasOtherMaxTTL := (locker.MaxTTL() - s.TTL).Abs() >= time.Millisecond // The nodes store whole milliseconds.
		if hasOtherMaxTTL && !isDeniedByACL(ctx, fleet, separate) {
			return errOtherMaxTTL
		}
		return err
	}
	err = awaitQuorum(ctx, ready, notify)
	err = errors.Join(err, locker.Close())
	if !errors.Is(err, errOtherMaxTTL) {
		return opts, err
	}
	opts = append(slices.Clone(opts), redlock.WithNamespace(string(separate)))
	return opts, awaitFleet(ctx, fleet, opts, notify)
}

// isDeniedByACL reports whether any node refuses access to the library's keys in a namespace.
func isDeniedByACL(ctx context.Context, fleet *redlocktest.Fleet, namespace keyspace.Namespace) bool {
	return slices.ContainsFunc(fleet.Nodes(), func(n *redlocktest.Node) bool {
		err := n.Client().Exists(ctx, namespace.Qualify(keyspace.Epoch)).Err()
		return redis.HasErrorPrefix(err, "NOPERM")
	})
}
