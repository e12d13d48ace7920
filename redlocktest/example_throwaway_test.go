package redlocktest_test

import (
	"context"
	"fmt"
	"log"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A test prepares its new server, and the program makes its Locker as in production.
func ExampleBootstrapThrowAway() {
	ctx := context.Background()
	server, err := redlocktest.Start(1) // This stands in for the container of the test.
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	client := server.Clients()[0]

	if err := redlocktest.BootstrapThrowAway(ctx, client); err != nil {
		log.Fatal(err)
	}

	locker, err := redlock.NewUniversal(client)
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	fmt.Println("ready:", locker.Ready(ctx) == nil)
	// Output: ready: true
}
