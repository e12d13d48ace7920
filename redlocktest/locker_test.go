package redlocktest_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Subtests that share a fleet use the same names, so the cleanup must not leave a held lock to expire.
func TestCleanupReleasesHeldLocks(t *testing.T) {
	fleet := redlocktest.New(t, 1, redlocktest.Piped())
	for range 2 {
		t.Run("the same name", func(t *testing.T) {
			_, err := fleet.Locker(t).TryLock(t.Context(), "x", redlock.Lease(time.Hour))
			require.NoError(t, err)
		})
	}
}

func TestNewLockerGrantsImmediatelyAndClosesWithItsTest(t *testing.T) {
	var lock *redlock.Lock
	use := func(t *testing.T) {
		var err error
		lock, err = redlocktest.NewLocker(t).TryLock(t.Context(), "x")
		require.NoError(t, err)
		if lock.Token() == 0 {
			t.Error("the lock has no token")
		}
	}
	t.Run("in real time", use)
	require.ErrorIs(t, lock.Err(), redlock.ErrClosed)
	synctest.Test(t, use)
}

// A fleet is bootstrapped once per namespace, by its first Locker with a restart guard. Later Lockers can be created
// while a node is down, and compete for the same locks.
func TestFleetBootstrapsOncePerNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		fleet.Locker(t, redlock.WithoutRestartGuard())
		first := fleet.Locker(t)
		inNamespace := fleet.Locker(t, redlock.WithNamespace("team:"))
		fleet.Node(0).Kill()
		second := fleet.Locker(t)

		_, err := first.TryLock(t.Context(), "x")
		require.NoError(t, err)
		_, err = second.TryLock(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		_, err = inNamespace.TryLock(t.Context(), "y")
		require.NoError(t, err)
	})
}

// For every kind of lock, Lose cancels the work's context, emits LockLost and deletes the keys before it returns, even
// on a slow node. Other locks are unaffected.
func TestLoseCancelsWorkAndFreesTheLock(t *testing.T) {
	type work = func(context.Context, *redlock.Lock) error
	for kind, do := range map[string]func(*redlock.Locker, context.Context, work) error{
		"writer": func(l *redlock.Locker, ctx context.Context, f work) error { return l.TryDo(ctx, "x", f) },
		"reader": func(l *redlock.Locker, ctx context.Context, f work) error { return l.TryRDo(ctx, "x", f) },
		"permit": func(l *redlock.Locker, ctx context.Context, f work) error { return l.Semaphore("x", 1).TryDo(ctx, f) },
		"lease": func(l *redlock.Locker, ctx context.Context, f work) error {
			return l.TryDo(ctx, "x", f, redlock.Lease(time.Hour), redlock.MinHold(time.Minute))
		},
		"set": func(l *redlock.Locker, ctx context.Context, f work) error {
			return multilock.New(l, "x", "y").TryDo(ctx, func(ctx context.Context, _ *multilock.Lock) error { return f(ctx, nil) })
		},
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var losses atomic.Int32
				fleet := redlocktest.New(t, 3, redlocktest.Piped())
				locker := fleet.Locker(t, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
					if e.Kind == redlock.LockLost {
						losses.Add(1)
					}
				}))
				fleet.Node(2).Delay(10 * time.Millisecond)
				bystander, err := locker.TryLock(t.Context(), "z")
				require.NoError(t, err)
				err = do(locker, t.Context(), func(ctx context.Context, _ *redlock.Lock) error {
					time.Sleep(time.Second)
					redlocktest.Lose(t, locker, "x")
					require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
					if keys := fleet.Keys("x*"); len(keys) > 0 || losses.Load() == 0 {
						t.Errorf("got keys %v and %d LockLost events, want no keys and at least one event", keys, losses.Load())
					}
					return ctx.Err()
				})
				require.ErrorIs(t, err, redlock.ErrLost)
				require.NoError(t, bystander.Err())
				err = do(fleet.Locker(t), t.Context(), func(context.Context, *redlock.Lock) error { return nil })
				require.NoError(t, err)
			})
		})
	}
}

// recordingTest keeps the failure of a test instead of reporting it.
type recordingTest struct {
	testing.TB
	failure string
}

func (r *recordingTest) Errorf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestLoseFailsTheTestWithoutALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for wantMessage, locker := range map[string]*redlock.Locker{`no lock on "x"`: redlocktest.NewLocker(t), "is nil": nil} {
			recorder := &recordingTest{TB: t}
			redlocktest.Lose(recorder, locker, "x")
			if !strings.Contains(recorder.failure, wantMessage) {
				t.Errorf("the failure %q does not say %q", recorder.failure, wantMessage)
			}
		}
	})
}
