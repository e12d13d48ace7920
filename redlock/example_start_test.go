package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This example acquires a lock on five nodes and holds it while a function runs.
func Example() {
	// Start embedded nodes. In production, use your own Redis or Valkey masters.
	fleet, err := redlocktest.Start(5)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()

	locker, err := redlock.Open(fleet.URLs(), redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(4*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	// New nodes are quarantined and cannot grant locks at first. An operator can skip this delay once, during
	// initial setup, with Bootstrap or `redlock init`.
	ctx := context.Background()
	if err := locker.Bootstrap(ctx); err != nil {
		log.Fatal(err)
	}

	err = locker.Do(ctx, "orders/42", func(ctx context.Context, lock *redlock.Lock) error {
		// The lock is renewed while this function runs. If it is lost, ctx is cancelled.
		fmt.Println("shipping", lock.Name())
		return ctx.Err()
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: shipping orders/42
}

// Open accepts one URL per master. Use SplitNodes to parse the list from a single string, such as an environment
// variable.
func ExampleOpen() {
	fleet, err := redlocktest.Start(3)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	urls := fleet.URLs()
	text := urls[0] + "," + urls[1] + "," + urls[2]

	locker, err := redlock.Open(redlock.SplitNodes(text), redlock.WithKeyPrefix("lock:"), redlock.WithTTL(30*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	fmt.Println("MaxTTL:", locker.MaxTTL())
	// Output: MaxTTL: 30s
}

// New accepts one go-redis client per master. The caller owns the clients, and should close them after closing the
// Locker.
func ExampleNew() {
	fleet, err := redlocktest.Start(3)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()

	var clients []redis.UniversalClient
	for _, server := range fleet.Nodes() {
		client := redis.NewClient(&redis.Options{Addr: server.Addr()})
		defer client.Close()
		clients = append(clients, client)
	}
	locker, err := redlock.New(clients, redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(4*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	ctx := context.Background()
	if err := locker.Bootstrap(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready:", locker.Ready(ctx) == nil)
	// Output: ready: true
}

// Lock blocks until it acquires the lock. The caller must release it with Unlock.
func ExampleLocker_Lock() {
	locker, done := fiveNodes() // In your application, use redlock.Open or redlock.New.
	defer done()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	lock, err := locker.Lock(ctx, "orders/42")
	if err != nil {
		log.Fatal(err)
	}
	// Err returns nil while the lock is held. Check it before each step that requires the lock.
	if lock.Err() == nil {
		fmt.Println("shipping", lock.Name())
	}
	if err := lock.Unlock(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(lock.Err())
	// Output:
	// shipping orders/42
	// redlock: lock released
}

// Several readers can hold a shared lock concurrently, while writers must wait.
func ExampleLocker_RLock() {
	locker, done := fiveNodes() // In your application, use redlock.Open or redlock.New.
	defer done()
	ctx := context.Background()

	for reader := 1; reader <= 2; reader++ {
		lock, err := locker.RLock(ctx, "price-list")
		if err != nil {
			log.Fatal(err)
		}
		defer lock.Unlock(ctx)
		fmt.Println("reader", reader, "acquired the lock")
	}
	_, err := locker.TryLock(ctx, "price-list")
	fmt.Println("the writer must wait:", errors.Is(err, redlock.ErrHeld))
	// Output:
	// reader 1 acquired the lock
	// reader 2 acquired the lock
	// the writer must wait: true
}
