package redlocktest

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/redlock"
)

// BootstrapThrowAway allows a new, flushed or restarted Redis server to grant locks immediately. Use it only on
// disposable servers, such as test containers. It lifts the quarantine without any safety checks, so a lock that the
// server has lost can be granted to a second holder.
//
// client is the application's client, of any type accepted by [redlock.NewUniversal], and is left open. If the
// application uses WithNamespace or WithWitnessGuard, opts must include the same options. If the server has no MaxTTL
// yet, its MaxTTL is derived from opts. For applications that use multiple clients or ClusterOptions, use
// [BootstrapThrowAwayNodes].
//
// Call BootstrapThrowAway after every flush or restart. After a flush, existing Lockers can also acquire locks
// immediately. After a restart, they must reconnect first, and TryLock may fail until they do. To wait for the
// reconnection, pass the application's Locker to BootstrapThrowAwayNodes.
//
// BootstrapThrowAway does not delete locks, and is safe to call on miniredis or on a server that is already granting
// locks. It returns any error from NewUniversal or BootstrapThrowAwayNodes.
func BootstrapThrowAway(ctx context.Context, client redis.UniversalClient, opts ...redlock.Option) error {
	locker, err := redlock.NewUniversal(client, opts...)
	if err != nil {
		return err
	}
	defer locker.Close()
	return BootstrapThrowAwayNodes(ctx, locker)
}

// BootstrapThrowAwayNodes is like [BootstrapThrowAway], but applies to all nodes of a Locker. Use it only on disposable
// servers. locker may be the application's Locker, or another Locker with the same nodes and options.
//
// It returns [redlock.ErrNoQuorum] if any node is still unreachable or unable to vote after three seconds. For example,
// a master managed by Sentinel can vote only if it has a replica.
func BootstrapThrowAwayNodes(ctx context.Context, locker *redlock.Locker) error {
	if locker == nil {
		return errs.Config([]error{errors.New("the Locker is nil")})
	}
	defer runtime.KeepAlive(locker)
	return retryStalledBootstrap(ctx, func(ctx context.Context) error {
		if err := acquirerOf(locker).Fleet.EndAllQuarantines(ctx); err != nil {
			return err
		}
		return locker.Ready(ctx)
	})
}

// retryStalledBootstrap retries for up to three seconds, so that a timeout on a busy machine does not fail a test.
func retryStalledBootstrap(ctx context.Context, bootstrap func(context.Context) error) error {
	err := bootstrap(ctx)
	deadline := time.Now().Add(3 * time.Second)
	for errs.BootstrapMayHaveStalled(err) && ctx.Err() == nil && time.Now().Before(deadline) {
		time.Sleep(50 * time.Millisecond)
		err = bootstrap(ctx)
	}
	return err
}
