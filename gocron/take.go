package redlockgocron

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// outcome is the result of one attempt to acquire a lock.
type outcome struct {
	lock  *redlock.Lock
	err   error
	final bool // Retrying would not help, for example because the lock is held or the configuration is invalid.
}

// attempt tries once to acquire a lock. The Wait option limits the wait for unresponsive nodes to the node timeout.
// Without it, the call could take seconds, and a host that acquired the lock so late could repeat a run that another
// host has finished. A context deadline is unsuitable, because it would also interrupt nodes that are slow but within
// their timeout.
//
// If nodes are quarantined for at most longestQuarantine, attempt waits for them.
func attempt(
	ctx context.Context, locks *redlock.Locker, name string, longestQuarantine time.Duration, options ...redlock.LockOption,
) outcome {
	options = append([]redlock.LockOption{hostnameMeta(), redlock.Wait(time.Nanosecond)}, options...)
	lock, err := locks.TryLock(ctx, name, options...)
	if wait := timeToWaitOut(err, longestQuarantine); wait > 0 {
		lock, err = locks.TryLock(ctx, name, append(options, redlock.WaitForNodes(wait))...)
		if errors.Is(err, redlock.ErrNoQuorum) {
			return outcome{err: err, final: true} // A new attempt would not account for the time already spent.
		}
	}
	if errors.Is(err, redlock.ErrHeld) && errors.As(err, new(*redlock.NodeError)) {
		// While some nodes are not voting, one stray key can block every host. The key may belong to a host that has
		// crashed or can reach too few nodes.
		state, _ := locks.Inspect(ctx, name)
		return outcome{err: err, final: state.Held}
	}
	return outcome{lock: lock, err: err, final: !errors.Is(err, redlock.ErrNoQuorum)}
}

// retry calls try until the outcome is final or timeLimit has elapsed. gocron requests the lock only once per run, so
// without retries, a brief outage or a split vote that TryLock could not resolve would make every host skip the run.
func retry(ctx context.Context, timeLimit time.Duration, try func() outcome) (*redlock.Lock, error) {
	began := time.Now()
	for {
		last := try()
		if last.final || time.Since(began) >= timeLimit {
			return last.lock, last.err
		}
		select {
		case <-time.After(rand.N(50 * time.Millisecond)):
		case <-ctx.Done():
			return nil, last.err
		}
	}
}

// checkConfig detects an invalid name or configuration at startup, because gocron does not report such errors by
// default. It inspects name, and briefly acquires "<name>/prepare".
func checkConfig(locks *redlock.Locker, name string) error {
	ctx := context.Background()
	_, err := locks.Inspect(ctx, name)
	if err == nil || isTransient(err) {
		var lock *redlock.Lock
		if lock, err = locks.TryLock(ctx, name+"/prepare"); err == nil {
			_ = lock.Unlock(ctx)
		}
	}
	if isTransient(err) {
		return nil
	}
	return err
}

// isTransient reports whether err may be transient. Checking for redlock.ErrConfig instead would be wrong, because
// err also matches it when only a single node is misconfigured.
func isTransient(err error) bool {
	return errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)
}

// hostnameMeta stores the host name in the lock's metadata, so that redlock inspect shows where a job is running.
func hostnameMeta() redlock.LockOption {
	name, _ := os.Hostname()
	return redlock.Meta(name)
}
