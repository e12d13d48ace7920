package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// exampleTest replaces *testing.T so that the examples can run outside a test function.
type exampleTest struct {
	testing.TB
	cleanups []func()
}

func (t *exampleTest) Helper()          {}
func (t *exampleTest) Cleanup(f func()) { t.cleanups = append(t.cleanups, f) }

func (t *exampleTest) runCleanups() {
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
}

func ExampleNewLocker() {
	t := new(exampleTest) // In a real test, use the *testing.T.
	defer t.runCleanups()

	locker := redlocktest.NewLocker(t)
	err := locker.TryDo(context.Background(), "invoice", func(_ context.Context, lock *redlock.Lock) error {
		fmt.Println("has a token:", lock.Token() > 0)
		return nil
	})
	fmt.Println("error:", err)
	// Output:
	// has a token: true
	// error: <nil>
}

// Use two Lockers to simulate two processes.
func ExampleFleet_Locker() {
	t := new(exampleTest) // In a real test, use the *testing.T.
	defer t.runCleanups()

	fleet := redlocktest.New(t, 3, redlocktest.Piped())
	first := fleet.Locker(t)
	second := fleet.Locker(t)

	_ = first.Do(context.Background(), "invoice", func(context.Context, *redlock.Lock) error {
		_, err := second.TryLock(context.Background(), "invoice")
		fmt.Println("held:", errors.Is(err, redlock.ErrHeld))
		return nil
	})
	// Output: held: true
}

// This example verifies that work stops when the lock is lost.
func ExampleLose() {
	t := new(exampleTest) // In a real test, use the *testing.T.
	defer t.runCleanups()

	locker := redlocktest.NewLocker(t)
	err := locker.Do(context.Background(), "invoice", func(ctx context.Context, _ *redlock.Lock) error {
		for step := 1; ctx.Err() == nil; step++ {
			fmt.Println("step", step)
			if step == 2 {
				redlocktest.Lose(t, locker, "invoice")
			}
		}
		return ctx.Err()
	})
	fmt.Println("lost:", errors.Is(err, redlock.ErrLost))
	// Output:
	// step 1
	// step 2
	// lost: true
}
