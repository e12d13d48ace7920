package redlocktest

import (
	"context"
	"errors"
	"testing"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/redlock"
)

// NewLocker returns a Locker on an embedded node of its own. The Locker grants locks at once, has tokens, and is
// closed when the test ends. It uses no socket, so it also works in a synctest bubble, if it is made there.
//
// For several Lockers on the same nodes, or to break nodes, use [Fleet.Locker].
func NewLocker(t testing.TB, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return New(t, 1, Piped()).Locker(t, opts...)
}

// Locker returns a new Locker on the nodes of the fleet, which is closed when the test ends. The Lockers of one
// fleet exclude each other, as those of several processes do.
//
// The first call lets the nodes vote at once, with [redlock.Locker.Bootstrap], so make it before you break a node. The
// same holds for the first call with each namespace. Locker ends the test with t.Fatal if that fails, or if an option
// is not valid.
func (f *Fleet) Locker(t testing.TB, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	locker, err := redlock.New(f.Clients(), opts...)
	if err != nil {
		t.Fatalf("redlocktest: %v", err)
	}
	// The error would name the locks on nodes that the test has broken.
	t.Cleanup(func() { _ = locker.Close() })
	if err := f.bootstrapOnce(locker); err != nil {
		t.Fatalf("redlocktest: bootstrap failed (the first Locker of a fleet requires all nodes to be new and reachable): %v", err)
	}
	return locker
}

// bootstrapOnce calls Bootstrap for the first Locker of each namespace. A later call would fail on a broken node, or
// would end the quarantine that a test has caused.
func (f *Fleet) bootstrapOnce(locker *redlock.Locker) error {
	settings := partsOf(locker).Group.Settings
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

// errLostInTest is the cause in the Reason of a lock that Lose has ended.
var errLostInTest = errors.New("revoked by redlocktest.Lose")

// Lose makes locker lose its lock on name, to test what a program does then. The test needs no [redlock.Lock], so the
// lock may be one that the program takes by itself, as in Do, for a set or for an election.
//
// When Lose returns, all is as after a real loss: the contexts of the lock have ended with the cause
// [redlock.ErrLost], Unlock and Do return that error, and the event LockLost has been emitted. The name is free for
// another Locker, on every node that answers. If locker has several readers or permits of that name, it loses them all.
//
// Lose fails the test with t.Errorf if locker holds no lock on name. It may be called from any goroutine, and works
// with any Locker.
func Lose(t testing.TB, locker *redlock.Locker, name string) {
	t.Helper()
	if locker == nil {
		t.Errorf("redlocktest: Lose: the Locker is nil")
		return
	}
	if lost := partsOf(locker).Held.Revoke(name, errLostInTest); !lost {
		t.Errorf("redlocktest: Lose: the Locker holds no lock on %q:"+
			" call Lose after the lock is acquired and before it expires or is released, lost or detached", name)
	}
}

func partsOf(locker *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(locker).Acquirer() }
