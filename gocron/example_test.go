package redlockgocron_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/go-co-op/gocron/v2"

	redlockgocron "github.com/quorumlock/redlock/gocron"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// When several hosts run this program, only one of them executes the job.
func ExampleNewLocker() {
	locks, done := fiveNodes() // In your application, use redlock.Open or redlock.New.
	defer done()

	locker, err := redlockgocron.NewLocker(locks, 5*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker), gocron.WithStopTimeout(time.Hour))
	if err != nil {
		log.Fatal(err)
	}
	reported := make(chan struct{})
	_, err = scheduler.NewJob(
		gocron.DurationJob(time.Hour),
		gocron.NewTask(func() {
			fmt.Println("report written")
			close(reported)
		}),
		gocron.WithName("report"), // also used as the lock name
		gocron.WithStartAt(gocron.WithStartImmediately()),
	)
	if err != nil {
		log.Fatal(err)
	}
	scheduler.Start()
	<-reported
	if err := scheduler.Shutdown(); err != nil { // Shut down before closing the Locker.
		log.Fatal(err)
	}
	// Output: report written
}

// With an elector, the elected host runs all of the scheduler's jobs.
func ExampleNewElector() {
	locks, done := fiveNodes()
	defer done()

	elector, err := redlockgocron.NewElector(locks, "scheduler")
	if err != nil {
		log.Fatal(err)
	}
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedElector(elector), gocron.WithStopTimeout(time.Hour))
	if err != nil {
		log.Fatal(err)
	}
	scheduler.Start() // Add jobs as usual.
	if err := scheduler.Shutdown(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(elector.Resign(context.Background())) // No job was due, so this host never became leader.
	// Output: redlock: lock not held
}

// fiveNodes returns a Locker backed by embedded nodes, and a cleanup function.
func fiveNodes() (*redlock.Locker, func()) {
	fleet, err := redlocktest.Start(5)
	if err != nil {
		panic(err)
	}
	locks, err := redlock.Open(fleet.URLs(), redlock.WithNodeTimeout(2*time.Second)) // allow for slow test machines
	if err != nil {
		panic(err)
	}
	done := func() { locks.Close(); fleet.Close() }
	err = locks.Bootstrap(context.Background()) // Safe because the nodes were never used.
	switch {
	case errors.Is(err, redlock.ErrNoQuorum): // Timed out under load. Retry with new nodes.
		done()
		return fiveNodes()
	case err != nil:
		panic(err)
	}
	return locks, done
}
