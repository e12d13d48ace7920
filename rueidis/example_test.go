package redlockrueidis_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	redlockrueidis "github.com/quorumlock/redlock/rueidis"
)

// This example acquires and releases a lock on three masters. The Locker opens and closes its own connections.
func Example() {
	// Start embedded nodes. In production, use your own Redis or Valkey masters.
	fleet, err := redlocktest.Start(3)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()

	// Each master needs its own ClientOption, with a single address.
	var masters []rueidis.ClientOption
	for _, server := range fleet.Nodes() {
		masters = append(masters, rueidis.ClientOption{InitAddress: []string{server.Addr()}})
	}
	// The node timeout is optional. This long one allows for slow test machines.
	locker, err := redlockrueidis.New(masters, redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(4*time.Second))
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

	lock, err := locker.Lock(ctx, "orders/42")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("shipping", lock.Name())
	if err := lock.Unlock(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: shipping orders/42
}

// FromClients accepts one existing client per master. Close the Locker before the clients, because it needs them to
// release its locks.
func ExampleFromClients() {
	// Start embedded nodes. In production, use your own Redis or Valkey masters.
	fleet, err := redlocktest.Start(3)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()

	var clients []rueidis.Client
	for _, server := range fleet.Nodes() {
		client, err := rueidis.NewClient(rueidis.ClientOption{
			InitAddress: []string{server.Addr()},
			// Only embedded nodes need these two options.
			ForceSingleClient: true,
			DisableCache:      true,
		})
		if err != nil {
			log.Fatal(err)
		}
		defer client.Close()
		clients = append(clients, client)
	}
	// The node timeout is optional. This long one allows for slow test machines.
	locker, err := redlockrueidis.FromClients(clients, redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(4*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close() // Deferred calls run in reverse order, so the clients are still open.

	ctx := context.Background()
	if err := locker.Bootstrap(ctx); err != nil { // This is needed only once, for new nodes.
		log.Fatal(err)
	}

	lock, err := locker.Lock(ctx, "orders/42")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("shipping", lock.Name())
	if err := lock.Unlock(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: shipping orders/42
}
