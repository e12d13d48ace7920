package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This lock only saves duplicate work, so the program goes on without it while Redis is down.
func ExampleFailOnNoQuorum() {
	fleet, err := redlocktest.Start(1)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	locker, err := redlock.Open(fleet.URLs())
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	fleet.Node(0).Kill()

	ctx := context.Background()
	k, err := locker.Lock(ctx, "thumbnails/42", redlock.Wait(time.Minute), redlock.FailOnNoQuorum())
	switch {
	case err == nil:
		defer k.Unlock(ctx)
	case errors.Is(err, redlock.ErrNoQuorum):
		fmt.Println("going on without the lock")
	default:
		log.Fatal(err)
	}
	fmt.Println("rendering")
	// Output:
	// going on without the lock
	// rendering
}
