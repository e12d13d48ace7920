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

// Each host runs this program, and the job is done on one of them.
func ExampleNewLocker() {
	locks, done := fiveNodes() // in your program: redlock.Open(urls)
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
			fmt.Println("the report is written")
			close(reported)
		}),
		gocron.WithName("report"), // that of the lock
		gocron.WithStartAt(gocron.WithStartImmediately()),
	)
	if err != nil {
		log.Fatal(err)
	}
	scheduler.Start()
	<-reported
	if err := scheduler.Shutdown(); err != nil { // before the locks are closed
		log.Fatal(err)
	}
	// Output: the report is written
}

// One host runs all jobs of the scheduler.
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
	scheduler.Start() // jobs as ever
	if err := scheduler.Shutdown(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(elector.Resign(context.Background())) // no job was due: it has never led
	// Output: redlock: lock not held
}

// fiveNodes is a Locker on embedded nodes, and how to end it.
func fiveNodes() (*redlock.Locker, func()) {
	fleet, err := redlocktest.Start(5)
	if err != nil {
		panic(err)
	}
	locks, err := redlock.Open(fleet.URLs(), redlock.WithNodeTimeout(2*time.Second)) // the machine may be busy
	if err != nil {
		panic(err)
	}
	done := func() { locks.Close(); fleet.Close() }
	err = locks.Bootstrap(context.Background()) // the nodes are new: nobody holds anything
	switch {
	case errors.Is(err, redlock.ErrNoQuorum): // too busy for that: take others
		done()
		return fiveNodes()
	case err != nil:
		panic(err)
	}
	return locks, done
}
