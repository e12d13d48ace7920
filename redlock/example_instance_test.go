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

// runAlone runs the whole work of a program, unless another instance is doing so.
func runAlone(ctx context.Context, locker *redlock.Locker, work func(context.Context) error) error {
	return locker.TryDo(ctx, "importer", func(ctx context.Context, _ *redlock.Lock) error {
		return work(ctx) // It must return when ctx ends.
	}, redlock.WaitForNodes(time.Minute))
}

// Only one instance of a program runs. A TryLock at the top of main whose result is dropped would not do: a Lock that is
// no longer referenced ends. TryDo keeps the lock, and tells the program when it is lost.
func ExampleLocker_TryDo_singleInstance() {
	ctx := context.Background()
	fleet, err := redlocktest.Start(1)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	client := fleet.Node(0).Client()
	if err := redlocktest.BootstrapThrowAway(ctx, client); err != nil { // Only tests skip the wait for a new server.
		log.Fatal(err)
	}
	startInstance := func(name string, meanwhile func()) {
		locker, err := redlock.NewUniversal(client)
		if err != nil {
			log.Fatal(err)
		}
		defer locker.Close()
		err = runAlone(ctx, locker, func(context.Context) error {
			fmt.Println(name, "runs")
			meanwhile()
			return nil
		})
		switch {
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println(name, "stays out")
		case err != nil:
			fmt.Println(name, "has failed:", err)
		}
	}

	startInstance("the first", func() {
		startInstance("the second", func() {})
	})
	startInstance("the third", func() {})
	// Output:
	// the first runs
	// the second stays out
	// the third runs
}
