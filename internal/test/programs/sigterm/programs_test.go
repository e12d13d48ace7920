//go:build unix

package sigterm_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/quorumlock/redlock/internal/test/programs/sigterm/testdata/work"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
)

// roleVariable makes the test binary act as the worker or the leader.
const roleVariable = "REDLOCK_TEST_SIGTERM_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "worker":
		runWorker()
	case "leader":
		runLeader()
	default:
		m.Run()
	}
}

// runWorker closes its Locker on SIGTERM, while its work is still stopping.
func runWorker() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	// The process outlives Close. Otherwise its exit would end the work, and hide most overlaps.
	var workers sync.WaitGroup
	defer workers.Wait()
	locker, err := redlock.Open(os.Args[2:], redlock.WithKeyPrefix("lock:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	workers.Go(func() {
		err := locker.Do(ctx, os.Args[1], func(ctx context.Context, _ *redlock.Lock) error {
			work.Run(ctx)
			return nil
		})
		if ctx.Err() == nil {
			log.Fatal("the work ended before SIGTERM: ", err)
		}
	})
	<-ctx.Done()
}

// runLeader starts a service in OnStartedLeading, and stops it in OnStoppedLeading.
func runLeader() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	locker, err := redlock.Open(os.Args[2:], redlock.WithKeyPrefix("lock:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	serviceCtx, stopService := context.WithCancel(context.Background())
	var service sync.WaitGroup
	err = leader.New(locker, os.Args[1], strconv.Itoa(os.Getpid())).RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(context.Context, *leader.Term) {
			service.Go(func() { work.Run(serviceCtx) })
		},
		OnStoppedLeading: func() {
			stopService()
			service.Wait()
		},
	})
	if err != nil {
		log.Fatal(err)
	}
}
