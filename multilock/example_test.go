package multilock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A transfer locks both accounts, so that no other transfer can modify either of them concurrently.
func Example() {
	locker, done := threeNodes() // In your application, use redlock.Open or redlock.New.
	defer done()
	ctx := context.Background()

	balance := map[string]int{"account/1": 100, "account/2": 0}
	transfer := func(ctx context.Context, from, to string, amount int) error {
		lock, err := multilock.New(locker, from, to).Lock(ctx, redlock.Wait(5*time.Second))
		if err != nil {
			return err // Neither lock is held.
		}
		defer lock.Unlock(ctx)
		if balance[from] < amount {
			return errors.New("insufficient funds in " + from)
		}
		if err := lock.Err(); err != nil { // Check before each step that requires both locks.
			return err
		}
		balance[from], balance[to] = balance[from]-amount, balance[to]+amount
		return nil
	}

	fmt.Println(transfer(ctx, "account/1", "account/2", 70))
	fmt.Println(transfer(ctx, "account/1", "account/2", 70))
	fmt.Println(transfer(ctx, "account/2", "account/1", 20)) // The reverse order cannot deadlock.
	fmt.Println(balance["account/1"], balance["account/2"])
	// Output:
	// <nil>
	// insufficient funds in account/1
	// <nil>
	// 50 50
}

// Join combines locks from Lockers that use different nodes. Either all of the locks are acquired, or none.
func ExampleJoin() {
	east, done := threeNodes()
	defer done()
	west, doneWest := threeNodes()
	defer doneWest()
	ctx := context.Background()

	lock, err := multilock.Join(multilock.On(east, "stock/7"), multilock.On(west, "stock/7")).TryLock(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, member := range lock.Locks() {
		fmt.Println(member.Name(), member.Token() > 0) // Each lock has its own fencing token.
	}
	_, err = west.TryLock(ctx, "stock/7")
	fmt.Println("already held:", errors.Is(err, redlock.ErrHeld))
	fmt.Println(lock.Unlock(ctx))
	// Output:
	// stock/7 true
	// stock/7 true
	// already held: true
	// <nil>
}

// threeNodes returns a Locker backed by embedded nodes, and a cleanup function.
func threeNodes() (*redlock.Locker, func()) {
	fleet, err := redlocktest.Start(3)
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
		return threeNodes()
	case err != nil:
		panic(err)
	}
	return locker, done
}
