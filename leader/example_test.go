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
	locker, done := fiveNodes() // in your program: redlock.Open(urls)
	defer done()

	ctx, stop := context.WithCancel(context.Background())
	err := leader.New(locker, "leader/indexer", "host-7").RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(ctx context.Context, term *leader.Term) {
			fmt.Println("leads") // send term.Token() with each write
			stop()
			<-ctx.Done()
			fmt.Println("has tidied up")
		},
		OnStoppedLeading: func() { fmt.Println("leads no more") },
	})
	fmt.Println(err)
	// Output:
	// leads
	// has tidied up
	// leads no more
	// <nil>
}

// Without callbacks: wait for the office, lead, resign.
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
	who, err := election.Leader(ctx)
	fmt.Println(who, err, term.Context().Err()) // term.Context ends when the office is lost
	// Output: host-7 <nil> <nil>
}

// A store in Redis refuses the writes of a leader after the next one has written.
func ExampleFenceRedis() {
	fleet, err := redlocktest.Start(1) // where your data is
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

// fiveNodes returns a Locker on embedded nodes, and a function to stop them.
func fiveNodes() (*redlock.Locker, func()) {
	fleet, err := redlocktest.Start(5)
	if err != nil {
		panic(err)
	}
	locker, err := redlock.Open(fleet.URLs(), redlock.WithNodeTimeout(2*time.Second)) // the machine may be busy
	if err != nil {
		panic(err)
	}
	done := func() { locker.Close(); fleet.Close() }
	err = locker.Bootstrap(context.Background()) // the nodes are new: nobody holds anything
	switch {
	case errors.Is(err, redlock.ErrNoQuorum): // the machine was too busy: take other nodes
		done()
		return fiveNodes()
	case err != nil:
		panic(err)
	}
	return locker, done
}
