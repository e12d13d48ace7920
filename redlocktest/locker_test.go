package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func TestNewLockerGrantsAtOnceAndEndsWithItsTest(t *testing.T) {
	var k *redlock.Lock
	use := func(t *testing.T) {
		var err error
		k, err = redlocktest.NewLocker(t).TryLock(t.Context(), "x")
		wantError(t, "TryLock", err, nil)
		if k.Token() == 0 {
			t.Error("the lock has no token")
		}
	}
	t.Run("in real time", use)
	wantError(t, "the lock after its test", k.Err(), redlock.ErrClosed)
	synctest.Test(t, use)
}

func TestLaterLockersOfAFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		fleet.Locker(t, redlock.WithoutRestartGuard())
		first := fleet.Locker(t)
		inNamespace := fleet.Locker(t, redlock.WithNamespace("team:"))
		fleet.Node(0).Kill()
		second := fleet.Locker(t)

		_, err := first.TryLock(t.Context(), "x")
		wantError(t, "the first", err, nil)
		_, err = second.TryLock(t.Context(), "x")
		wantError(t, "the second", err, redlock.ErrHeld)
		_, err = inNamespace.TryLock(t.Context(), "y")
		wantError(t, "in a namespace", err, nil)
	})
}

func TestLoseEndsTheWorkAndFreesTheName(t *testing.T) {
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
				wantError(t, "TryLock", err, nil)
				err = do(locker, t.Context(), func(ctx context.Context, _ *redlock.Lock) error {
					time.Sleep(time.Second)
					redlocktest.Lose(t, locker, "x")
					wantError(t, "the cause", context.Cause(ctx), redlock.ErrLost)
					if keys := fleet.Keys("x*"); len(keys) > 0 || losses.Load() == 0 {
						t.Errorf("keys %v, and %d events LockLost", keys, losses.Load())
					}
					return ctx.Err()
				})
				wantError(t, "Do", err, redlock.ErrLost)
				wantError(t, "another lock", bystander.Err(), nil)
				err = do(fleet.Locker(t), t.Context(), func(context.Context, *redlock.Lock) error { return nil })
				wantError(t, "another Locker", err, nil)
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
	for says, locker := range map[string]*redlock.Locker{`no lock on "x"`: redlocktest.NewLocker(t), "is nil": nil} {
		recorder := &recordingTest{TB: t}
		redlocktest.Lose(recorder, locker, "x")
		if !strings.Contains(recorder.failure, says) {
			t.Errorf("the failure %q does not say %q", recorder.failure, says)
		}
	}
}
