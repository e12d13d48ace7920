package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Do holds the lock while a function runs, and always releases it afterwards.
func ExampleLocker_Do() {
	locker, done := fiveNodes() // In your application, use redlock.Open or redlock.New.
	defer done()

	err := locker.Do(context.Background(), "orders/42", func(ctx context.Context, lock *redlock.Lock) error {
		fmt.Println("shipping", lock.Name()) // ctx is cancelled if the lock is lost.
		return ctx.Err()
	})
	fmt.Println(err)
	// Output:
	// shipping orders/42
	// <nil>
}

// Do returns the function's error. If the lock was lost before the function returned, the error also matches
// ErrLost.
func ExampleLocker_Do_errors() {
	locker, done := fiveNodes()
	defer done()

	errNoStock := errors.New("out of stock")
	err := locker.Do(context.Background(), "orders/42", func(context.Context, *redlock.Lock) error {
		return errNoStock
	})
	switch {
	case errors.Is(err, redlock.ErrLost):
		fmt.Println("lock lost: check for concurrent changes and retry")
	case errors.Is(err, errNoStock):
		fmt.Println("function failed:", err)
	case err != nil:
		fmt.Println("not acquired:", err)
	}
	// Output: function failed: out of stock
}

// TryLock returns ErrHeld instead of waiting if the lock is already held.
func ExampleLocker_TryLock() {
	locker, done := fiveNodes()
	defer done()
	ctx := context.Background()

	lock, err := locker.TryLock(ctx, "nightly-report")
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = locker.TryLock(ctx, "nightly-report")
	fmt.Println("already held:", errors.Is(err, redlock.ErrHeld))

	if err := lock.Unlock(ctx); err != nil {
		fmt.Println(err)
	}
	fmt.Println("after Unlock:", lock.Err())
	// Output:
	// already held: true
	// after Unlock: redlock: lock released
}

// Wait sets a timeout for acquiring the lock. The context's deadline still applies.
func ExampleWait() {
	locker, done := fiveNodes()
	defer done()
	ctx := context.Background()

	lock, err := locker.Lock(ctx, "nightly-report", redlock.Meta("host-7"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lock.Unlock(ctx)
	_, err = locker.Lock(ctx, "nightly-report", redlock.Wait(20*time.Millisecond))
	if errors.Is(err, redlock.ErrHeld) {
		s, err := locker.Inspect(ctx, "nightly-report")
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println("held by", s.Meta)
	}
	// Output: held by host-7
}

// To transfer a lock between processes, the holder calls Detach and sends the returned value to another process,
// which passes it to Resume.
func ExampleLocker_Resume() {
	locker, done := fiveNodes()
	defer done()
	ctx := context.Background()

	first, err := locker.Lock(ctx, "upload/7")
	if err != nil {
		fmt.Println(err)
		return
	}
	value, err := first.Detach() // Renewal stops, so resume the lock before it expires.
	if err != nil {
		fmt.Println(err)
		return
	}

	// In the process that received the value:
	second, err := locker.Resume(ctx, "upload/7", value)
	if err != nil {
		fmt.Println(err) // ErrLost if the lock has already expired
		return
	}
	defer second.Unlock(ctx)
	fmt.Println("first holder:", first.Err())
	fmt.Println("second holder:", second.Err(), second.Token() > first.Token())

	_, err = locker.Resume(ctx, "upload/7", value)
	fmt.Println("old value rejected:", errors.Is(err, redlock.ErrLost))
	// Output:
	// first holder: redlock: lock released
	// second holder: <nil> true
	// old value rejected: true
}

// A data store can compare fencing tokens to reject writes from a previous holder.
func ExampleLock_Token() {
	locker, done := fiveNodes()
	defer done()
	ctx := context.Background()

	// For a SQL database, package fence performs this check.
	var largest uint64
	write := func(holder string, token uint64) {
		if token < largest {
			fmt.Println(holder, "write rejected: stale token")
			return
		}
		largest = token
		fmt.Println(holder, "write accepted")
	}

	first, err := locker.Lock(ctx, "account/1")
	if err != nil {
		fmt.Println(err)
		return
	}
	stale := first.Token()
	if err := first.Unlock(ctx); err != nil { // Simulates losing the lock while suspended.
		fmt.Println(err)
	}
	second, err := locker.Lock(ctx, "account/1")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer second.Unlock(ctx)
	write("second holder's", second.Token())
	write("first holder's", stale)
	// Output:
	// second holder's write accepted
	// first holder's write rejected: stale token
}

// The lock's context is cancelled when the lock is released or lost. context.Cause reports the reason.
func ExampleLock_Context() {
	locker, done := fiveNodes()
	defer done()
	ctx := context.Background()

	lock, err := locker.Lock(ctx, "leader")
	if err != nil {
		fmt.Println(err)
		return
	}
	stopped := make(chan error)
	go func(ctx context.Context) { // runs for as long as the lock is held
		<-ctx.Done()
		stopped <- context.Cause(ctx)
	}(lock.Context())
	if err := lock.Unlock(ctx); err != nil {
		fmt.Println(err)
	}
	fmt.Println(<-stopped)
	// Output: redlock: lock released
}

// Reentrant allows a function to acquire a lock that its caller already holds. Unlock each handle once. The lock is
// released when the last handle is unlocked.
func ExampleReentrant() {
	locker, done := fiveNodes()
	defer done()

	audit := func(ctx context.Context) error { // can be called with or without the lock held
		return locker.Do(ctx, "books", func(context.Context, *redlock.Lock) error {
			fmt.Println("audited")
			return nil
		}, redlock.Reentrant())
	}
	err := locker.Do(context.Background(), "books", func(ctx context.Context, _ *redlock.Lock) error {
		return audit(ctx)
	})
	fmt.Println(err)
	// Output:
	// audited
	// <nil>
}

// fiveNodes returns a Locker backed by embedded nodes, and a cleanup function.
func fiveNodes() (*redlock.Locker, func()) {
	fleet, err := redlocktest.Start(5)
	if err != nil {
		panic(err)
	}
	locker, err := redlock.Open(fleet.URLs(), redlock.WithNodeTimeout(4*time.Second)) // allow for slow test machines
	if err != nil {
		panic(err)
	}
	done := func() {
		if err := locker.Close(); err != nil {
			panic(err)
		}
		fleet.Close()
	}
	// Skipping the quarantine is safe because the nodes were never used.
	err = locker.Bootstrap(context.Background())
	switch {
	case errors.Is(err, redlock.ErrNoQuorum): // Timed out under load. Retry with new nodes.
		done()
		return fiveNodes()
	case err != nil:
		panic(err)
	}
	return locker, done
}

// This semaphore allows at most three concurrent jobs across all hosts. When all permits are in use, TryAcquire
// returns ErrHeld, whereas Acquire waits.
func ExampleLocker_Semaphore() {
	locker, done := fiveNodes()
	defer done()
	ctx := context.Background()

	gpus := locker.Semaphore("gpu", 3)
	var held []*redlock.Lock
	for {
		lock, err := gpus.TryAcquire(ctx)
		if errors.Is(err, redlock.ErrHeld) {
			break
		}
		if err != nil {
			fmt.Println(err)
			return
		}
		defer lock.Unlock(ctx)
		held = append(held, lock)
	}
	fmt.Println("in use:", len(held))

	if err := held[1].Unlock(ctx); err != nil {
		fmt.Println(err)
	}
	lock, err := gpus.Acquire(ctx, redlock.Wait(time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lock.Unlock(ctx)
	fmt.Println("acquired:", lock.Name(), lock.Token() > held[2].Token())
	// Output:
	// in use: 3
	// acquired: gpu true
}
