package redlocktest

import (
	"context"
	"errors"
	"testing"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/redlock"
)

// NewLocker returns a Locker backed by its own embedded node. The Locker can acquire locks immediately, provides
// fencing tokens, and is closed when the test finishes. It does not use sockets, so it also works in a synctest bubble
// if it is created inside the bubble.
//
// To share nodes between multiple Lockers or to inject faults, use [Fleet.Locker].
func NewLocker(t testing.TB, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return New(t, 1, Piped()).Locker(t, opts...)
}

// Locker returns a new Locker that uses the fleet's nodes and is closed when the test finishes. Lockers from the same
// fleet compete for locks as if they were in separate processes. Unlike [redlock.Locker.Close], the cleanup releases any
// locks that are still held, and does not wait for their holders.
//
// The first call for each namespace runs [redlock.Locker.Bootstrap] so that the nodes can vote immediately. Make this
// call before injecting any faults. Locker calls t.Fatal if bootstrapping fails or an option is invalid.
func (f *Fleet) Locker(t testing.TB, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	locker, err := redlock.New(f.Clients(), opts...)
	if err != nil {
		t.Fatalf("redlocktest: %v", err)
	}
	t.Cleanup(func() { holders.ReleaseAndClose(locker) })
	if err := f.bootstrapOnce(locker); err != nil {
		t.Fatalf("redlocktest: bootstrap failed (the first Locker of a fleet requires all nodes to be new and reachable): %v", err)
	}
	return locker
}

// bootstrapOnce calls Bootstrap for the first Locker of each namespace. A later call would fail on a broken node, or
// would end the quarantine that a test has caused.
func (f *Fleet) bootstrapOnce(locker *redlock.Locker) error {
	settings := acquirerOf(locker).Group.Settings
	if !settings.RestartGuard {
		return nil
	}
	f.bootstrapping <- struct{}{}
	defer func() { <-f.bootstrapping }()
	if f.bootstrapped[settings.Keys.Namespace] {
		return nil
	}
	if err := retryStalledBootstrap(context.Background(), locker.Bootstrap); err != nil {
		return err
	}
	f.bootstrapped[settings.Keys.Namespace] = true
	return nil
}

// errLostInTest is the cause in the Reason of a lock that Lose has revoked.
var errLostInTest = errors.New("revoked by redlocktest.Lose")

// Lose forces locker to lose the named lock, so that a test can verify how the application handles lock loss. It does
// not require a [redlock.Lock], so it also works for locks that the application acquires internally, for example
// through Do, a multi-lock or a leader election.
//
// When Lose returns, the state is the same as after a real loss: the lock's contexts have been cancelled with the cause
// [redlock.ErrLost], Unlock and Do return that error, and a LockLost event has been emitted. The lock is available to
// other Lockers on every responsive node. If locker holds multiple shared locks or semaphore permits with that name, it
// loses all of them.
//
// Lose fails the test with t.Errorf if locker does not hold the named lock. It works with any Locker and may be called
// from any goroutine.
func Lose(t testing.TB, locker *redlock.Locker, name string) {
	t.Helper()
	if locker == nil {
		t.Errorf("redlocktest: Lose: the Locker is nil")
		return
	}
	if lost := acquirerOf(locker).Held.LoseByName(name, errLostInTest); !lost {
		t.Errorf("redlocktest: Lose: the Locker holds no lock on %q:"+
			" call Lose after the lock is acquired and before it expires or is released, lost or detached", name)
	}
}

func acquirerOf(locker *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(locker).Acquirer() }
