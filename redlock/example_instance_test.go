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

// runSingleInstance calls work unless another instance of the application is already running.
func runSingleInstance(ctx context.Context, locker *redlock.Locker, work func(context.Context) error) error {
	return locker.TryDo(ctx, "importer", func(ctx context.Context, _ *redlock.Lock) error {
		return work(ctx) // work must return when ctx is cancelled.
	}, redlock.WaitForNodes(time.Minute))
}

// This example allows only one instance of an application to run. TryDo holds the lock while the application runs, and
// cancels the context if the lock is lost. Do not call TryLock in main and discard the result: an unreferenced Lock
// stops renewing and expires.
//
// A second instance receives ErrHeld while the first is running, and for up to one TTL after the first crashes. Use Do
// to keep it on standby instead. If an outage causes ErrLost, exit and rely on your supervisor to restart the process.
func ExampleLocker_TryDo_singleInstance() {
	ctx := context.Background()
	fleet, err := redlocktest.Start(1)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	client := fleet.Node(0).Client()
	if err := redlocktest.BootstrapThrowAway(ctx, client); err != nil { // Skips the quarantine. For tests only.
		log.Fatal(err)
	}
	startInstance := func(name string, whileRunning func()) {
		locker, err := redlock.NewUniversal(client, redlock.WithKeyPrefix("lock:"))
		if err != nil {
			log.Fatal(err)
		}
		defer locker.Close()
		err = runSingleInstance(ctx, locker, func(context.Context) error {
			fmt.Println(name, "started")
			whileRunning()
			return nil
		})
		switch {
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println(name, "skipped: already running")
		case err != nil:
			fmt.Println(name, "failed:", err)
		}
	}

	startInstance("first instance", func() {
		startInstance("second instance", func() {})
	})
	startInstance("third instance", func() {})
	// Output:
	// first instance started
	// second instance skipped: already running
	// third instance started
}
