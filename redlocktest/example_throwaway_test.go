package redlocktest_test

import (
	"context"
	"fmt"
	"log"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The test bootstraps a disposable server, and the application then creates its Locker exactly as it does in
// production.
func ExampleBootstrapThrowAway() {
	ctx := context.Background()
	server, err := redlocktest.Start(1) // In your tests, this might be a Redis container.
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	client := server.Clients()[0]

	if err := redlocktest.BootstrapThrowAway(ctx, client); err != nil {
		log.Fatal(err)
	}

	locker, err := redlock.NewUniversal(client, redlock.WithKeyPrefix("lock:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	fmt.Println("ready:", locker.Ready(ctx) == nil)
	// Output: ready: true
}
