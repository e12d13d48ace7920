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

// This example holds a lock on five nodes while it does some work.
func Example() {
	// These embedded nodes stand in for your Redis or Valkey masters.
	fleet, err := redlocktest.Start(5)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()

	locker, err := redlock.Open(fleet.URLs(), redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	// New nodes have no vote for a while. An operator ends that once, with Bootstrap or `redlock init`.
	ctx := context.Background()
	if err := locker.Bootstrap(ctx); err != nil {
		log.Fatal(err)
	}

	err = locker.Do(ctx, "orders/42", func(ctx context.Context, k *redlock.Lock) error {
		// The lock is renewed while this function runs, and ctx ends if the lock is lost.
		fmt.Println("shipping", k.Name())
		return ctx.Err()
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: shipping orders/42
}

// Open takes one URL for each master. SplitNodes makes the list from a single text, such as the value of an
// environment variable.
func ExampleOpen() {
	fleet, err := redlocktest.Start(3)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	urls := fleet.URLs()
	text := urls[0] + "," + urls[1] + "," + urls[2]

	locker, err := redlock.Open(redlock.SplitNodes(text), redlock.WithTTL(30*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	fmt.Println("locks may last", locker.MaxTTL())
	// Output: locks may last 30s
}

// New takes go-redis clients, one for each master. They stay yours: close them after the Locker.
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
	locker, err := redlock.New(clients, redlock.WithNodeTimeout(2*time.Second))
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

// Lock waits until the name is free. The caller must unlock it.
func ExampleLocker_Lock() {
	locker, done := fiveNodes() // In your program, use redlock.Open or redlock.New.
	defer done()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	k, err := locker.Lock(ctx, "orders/42")
	if err != nil {
		log.Fatal(err)
	}
	// Err tells whether the lock is still held. Check it before each step that needs the lock.
	if k.Err() == nil {
		fmt.Println("shipping", k.Name())
	}
	if err := k.Unlock(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(k.Err())
	// Output:
	// shipping orders/42
	// redlock: lock released
}

// Readers share a name with each other, but not with a writer.
func ExampleLocker_RLock() {
	locker, done := fiveNodes() // In your program, use redlock.Open or redlock.New.
	defer done()
	ctx := context.Background()

	for reader := 1; reader <= 2; reader++ {
		k, err := locker.RLock(ctx, "price-list")
		if err != nil {
			log.Fatal(err)
		}
		defer k.Unlock(ctx)
		fmt.Println("reader", reader, "is in")
	}
	_, err := locker.TryLock(ctx, "price-list")
	fmt.Println("the writer must wait:", errors.Is(err, redlock.ErrHeld))
	// Output:
	// reader 1 is in
	// reader 2 is in
	// the writer must wait: true
}
