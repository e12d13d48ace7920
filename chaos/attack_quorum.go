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

var errOtherMaxTTL = errors.New("chaos: the nodes store a different MaxTTL")

// awaitFleet is awaitQuorum for a temporary Locker with the given options.
func awaitFleet(ctx context.Context, fleet *redlocktest.Fleet, opts []redlock.Option, notify func(string)) error {
	locker, err := openLocker(fleet, opts)
	if err != nil {
		return err
	}
	err = awaitQuorum(ctx, locker.Ready, notify)
	return errors.Join(err, locker.Close())
}

// awaitTestNodes is awaitFleet for nodes that redlocktest has started. It returns the namespace for the plans.
//
// The checkers assume that a quarantine lasts one TTL, but the test may already have given the nodes another MaxTTL.
// Each namespace has its own MaxTTL, so the plans then move to a separate namespace. They do not move otherwise,
// because a node that loses its data recovers only in the namespaces that are in use.
func awaitTestNodes(ctx context.Context, fleet *redlocktest.Fleet, opts []redlock.Option, notify func(string)) (keyspace.Namespace, error) {
	locker, err := openLocker(fleet, opts)
	if err != nil {
		return "", err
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
		return s.Keys.Namespace, err
	}
	opts = append(slices.Clone(opts), redlock.WithNamespace(string(separate)))
	return separate, awaitFleet(ctx, fleet, opts, notify)
}

// deleteLibraryKeys deletes the library's own keys in a namespace, which Bootstrap would mistake for locks of the
// enclosing namespace. It ignores errors, because they do not affect the verdict.
func deleteLibraryKeys(ctx context.Context, fleet *redlocktest.Fleet, namespace keyspace.Namespace) {
	for _, n := range fleet.Nodes() {
		keys := n.Client().Scan(ctx, 0, namespace.Pattern(), 1000).Iterator()
		for keys.Next(ctx) {
			n.Client().Del(ctx, keys.Val())
		}
	}
}

// isDeniedByACL reports whether any node refuses access to the library's keys in a namespace.
func isDeniedByACL(ctx context.Context, fleet *redlocktest.Fleet, namespace keyspace.Namespace) bool {
	return slices.ContainsFunc(fleet.Nodes(), func(n *redlocktest.Node) bool {
		err := n.Client().Exists(ctx, namespace.Qualify(keyspace.Epoch)).Err()
		return redis.HasErrorPrefix(err, "NOPERM")
	})
}
