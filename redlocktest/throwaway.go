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

// BootstrapThrowAway makes a new, flushed or restarted Redis grant locks at once. It is only for throw-away servers, such as
// the container of a test. It ends the quarantine without any check, so a lock that the server has forgotten can get a
// second holder.
//
// client is the program's own, of any kind that [redlock.NewUniversal] takes, and stays open. opts must have the program's
// WithNamespace and WithWitnessGuard, if it uses them. The server gets the MaxTTL that follows from opts, unless it has
// one. For a program with several clients or with ClusterOptions, use [BootstrapThrowAwayNodes].
//
// After a flush, Lockers that run already get locks at once too. After a restart they first have to reconnect, and TryLock
// may fail until then. To wait for that, give the program's Locker to BootstrapThrowAwayNodes.
//
// Call BootstrapThrowAway after each flush or restart. It deletes no lock, and is harmless on miniredis and on a server that
// grants locks already. It returns the errors of NewUniversal and BootstrapThrowAwayNodes.
func BootstrapThrowAway(ctx context.Context, client redis.UniversalClient, opts ...redlock.Option) error {
	locker, err := redlock.NewUniversal(client, opts...)
	if err != nil {
		return err
	}
	defer locker.Close()
	return BootstrapThrowAwayNodes(ctx, locker)
}

// BootstrapThrowAwayNodes is [BootstrapThrowAway] for all nodes of a Locker, and is likewise only for throw-away servers.
// locker may be the program's own, or another with the same nodes and options.
//
// It returns [redlock.ErrNoQuorum] if after three seconds a node still does not answer or cannot vote. A master behind
// Sentinel, for example, votes only with a replica.
func BootstrapThrowAwayNodes(ctx context.Context, locker *redlock.Locker) error {
	if locker == nil {
		return errs.Config([]error{errors.New("the Locker is nil")})
	}
	defer runtime.KeepAlive(locker)
	return retryStalledBootstrap(ctx, func(ctx context.Context) error {
		if err := partsOf(locker).Fleet.EndAllQuarantines(ctx); err != nil {
			return err
		}
		return locker.Ready(ctx)
	})
}

// retryStalledBootstrap keeps a busy machine from failing a test. If a node is really broken, it gives up after three seconds.
func retryStalledBootstrap(ctx context.Context, bootstrap func(context.Context) error) error {
	err := bootstrap(ctx)
	deadline := time.Now().Add(3 * time.Second)
	for errs.BootstrapMayHaveStalled(err) && ctx.Err() == nil && time.Now().Before(deadline) {
		time.Sleep(50 * time.Millisecond)
		err = bootstrap(ctx)
	}
	return err
}
