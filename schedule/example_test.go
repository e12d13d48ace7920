package schedule_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"
)

func ExampleRun() {
	fleet, err := redlocktest.Start(3)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	locker, err := redlock.New(fleet.Clients(), redlock.WithKeyPrefix("lock:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	if err := redlocktest.BootstrapThrowAwayNodes(context.Background(), locker); err != nil {
		log.Fatal(err)
	}

	// An application cancels this context on SIGTERM. This example stops after the first run.
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	err = schedule.Run(ctx, locker, "report", schedule.Every(time.Second),
		func(_ context.Context, run schedule.Occurrence) error {
			fmt.Println("running", run.Lock.Name(), "with a due time that is a whole second:", run.Due.Nanosecond() == 0)
			stop()
			return nil
		})
	if err != nil {
		log.Fatal(err)
	}
	// Output: running report with a due time that is a whole second: true
}
