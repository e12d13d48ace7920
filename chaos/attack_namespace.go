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

// awaitTestNodes is awaitQuorum for nodes that redlocktest has started. It returns the namespace in which the plans
// should run. locker must have been opened with opts.
//
// The checkers assume that a quarantine lasts one TTL, but the test may already have given the nodes another MaxTTL.
// Each namespace has its own MaxTTL, so the plans then move to a separate namespace. They do not move otherwise,
// because Bootstrap would later mistake the keys of that namespace for locks.
func awaitTestNodes(ctx context.Context, fleet *redlocktest.Fleet, locker *redlock.Locker, opts []redlock.Option,
	notify func(string),
) (keyspace.Namespace, error) {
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
	if err := awaitQuorum(ctx, ready, notify); !errors.Is(err, errOtherMaxTTL) {
		return s.Keys.Namespace, err
	}

	moved, err := openLocker(fleet, append(slices.Clone(opts), redlock.WithNamespace(string(separate))))
	if err != nil {
		return separate, err
	}
	err = awaitQuorum(ctx, moved.Ready, notify)
	return separate, errors.Join(err, moved.Close())
}

// isDeniedByACL reports whether any node refuses access to the library's keys in a namespace.
func isDeniedByACL(ctx context.Context, fleet *redlocktest.Fleet, namespace keyspace.Namespace) bool {
	return slices.ContainsFunc(fleet.Nodes(), func(n *redlocktest.Node) bool {
		err := n.Client().Exists(ctx, namespace.Qualify(keyspace.Epoch)).Err()
		return redis.HasErrorPrefix(err, "NOPERM")
	})
}
