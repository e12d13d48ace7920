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

// When several hosts run this program, each scheduled run executes on only one of them. The example uses a CronJob,
// which is due at the same time on every host. A DurationJob is scheduled relative to each host's start time, so every
// host would run it.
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
		gocron.CronJob("CRON_TZ=UTC 0 3 * * *", false), // daily at 03:00 UTC
		gocron.NewTask(func() {
			fmt.Println("report written")
			close(reported)
		}),
		gocron.WithName("report"), // also used as the lock name
		// Run immediately so that the example finishes. Omit this option in your application,
		// or each host may also run the job on startup.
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
		log.Fatal(err) // A job may still be running, so the lock must be left to expire.
	}
	// Let another host take over immediately. Here no job was due, so this host never became the leader.
	fmt.Println(elector.Resign(context.Background()))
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
