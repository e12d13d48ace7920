package leader_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// RunGracefully campaigns until its context is cancelled, usually on SIGTERM.
// Here the leader cancels the context itself.
func ExampleElection_RunGracefully() {
	locker, done := fiveNodes() // In your application, use redlock.Open or redlock.New.
	defer done()

	ctx, stop := context.WithCancel(context.Background())
	err := leader.New(locker, "leader/indexer", "host-7").RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(ctx context.Context, term *leader.Term) {
			fmt.Println("started leading") // Include term.Token() in every write.
			stop()
			<-ctx.Done()
			fmt.Println("cleanup finished")
		},
		OnStoppedLeading: func() { fmt.Println("stopped leading") },
	})
	fmt.Println(err)
	// Output:
	// started leading
	// cleanup finished
	// stopped leading
	// <nil>
}

// Campaign is an alternative to callbacks. It blocks until this candidate is elected, and returns a Term that the
// caller uses to resign.
func ExampleElection_Campaign() {
	locker, done := fiveNodes()
	defer done()
	ctx := context.Background()

	election := leader.New(locker, "leader/indexer", "host-7")
	term, err := election.Campaign(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer term.Resign(ctx)
	id, err := election.Leader(ctx)
	fmt.Println(id, err, term.Context().Err()) // The context is cancelled if leadership is lost.
	// Output: host-7 <nil> <nil>
}

// FenceRedis rejects writes from a previous leader once a newer leader has written.
func ExampleFenceRedis() {
	fleet, err := redlocktest.Start(1) // the server that stores your data
	if err != nil {
		fmt.Println(err)
		return
	}
	defer fleet.Close()
	client, ctx := fleet.Clients()[0], context.Background()

	const older, newer = 1700000000000001, 1700000000000002 // from Term.Token
	fmt.Println(leader.FenceRedis(ctx, client, "indexer:term", newer, "SET", "indexer:at", "page 9").Err())
	fmt.Println(leader.FenceRedis(ctx, client, "indexer:term", older, "SET", "indexer:at", "page 3").Err())
	fmt.Println(client.Get(ctx, "indexer:at").Val())
	// Output:
	// <nil>
	// leader: there has been a later leader
	// page 9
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
	done := func() { locker.Close(); fleet.Close() }
	err = locker.Bootstrap(context.Background()) // Safe because the nodes were never used.
	switch {
	case errors.Is(err, redlock.ErrNoQuorum): // Timed out under load. Retry with new nodes.
		done()
		return fiveNodes()
	case err != nil:
		panic(err)
	}
	return locker, done
}
