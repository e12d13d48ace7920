package redlockrueidis_test

import (
	"context"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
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

// countingClient counts the commands that are sent to one master.
type countingClient struct {
	node.Client
	commands *atomic.Int64
}

func (c countingClient) Connect() node.Conn {
	return countingConn{Conn: c.Client.Connect(), commands: c.commands}
}

type countingConn struct {
	node.Conn
	commands *atomic.Int64
}

func (c countingConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	c.commands.Add(int64(len(commands)))
	return c.Conn.Do(ctx, commands, results)
}

// To observe or change the traffic of a node, wrap its Client and the connections that the Client returns.
//
// These wrappers hide the optional interfaces node.Teller and node.DuplexConn. Unlock therefore waits for each node to
// reply, and only one batch of commands is in flight per node.
func ExampleClient_wrapper() {
	// Start embedded nodes. In production, use your own Redis or Valkey masters.
	fleet, err := redlocktest.Start(3)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()

	var commands atomic.Int64
	var clients []node.Client
	for _, server := range fleet.Nodes() {
		client := redlockrueidis.Client(rueidis.ClientOption{InitAddress: []string{server.Addr()}})
		clients = append(clients, countingClient{Client: client, commands: &commands})
	}
	// The node timeout is optional. This long one allows for slow test machines.
	locker, err := redlock.NewClients(clients, redlock.WithNodeTimeout(4*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	ctx := context.Background()
	if err := locker.Bootstrap(ctx); err != nil { // This is needed only once, for new nodes.
		log.Fatal(err)
	}

	before := commands.Load()
	lock, err := locker.Lock(ctx, "orders/42")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the wrapper saw the commands of Lock:", commands.Load() > before)
	if err := lock.Unlock(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: the wrapper saw the commands of Lock: true
}
