// Command worker runs a task on one pod at a time, using a lock on the nodes listed in REDLOCK_NODES.
//
// If the lock is lost, the worker waits to reacquire it. It exits with status 0 on SIGTERM, and with status 1 if
// the task fails or an error is not retryable, such as an incorrect password at startup.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/quorumlock/redlock/redlock"
)

func main() {
	address := flag.String("listen", ":8080", "`address` on which to serve /readyz")
	flag.Parse()
	probes, err := net.Listen("tcp", *address)
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	nodes := redlock.SplitNodes(os.Getenv("REDLOCK_NODES"))
	if err := run(ctx, nodes, probes); err != nil {
		// log.Fatal skips deferred calls, so call it only after run has closed the Locker.
		log.Fatal(err)
	}
}

// run calls work under the lock until ctx is cancelled. Do releases the lock when the work has returned, so the
// next pod acquires it immediately and the two pods never overlap.
func run(ctx context.Context, nodes []string, probes net.Listener) error {
	pod, err := os.Hostname()
	if err != nil {
		return err
	}
	// WithMeta lets "redlock inspect" show which pod holds the lock.
	locker, err := redlock.Open(nodes, redlock.WithKeyPrefix("lock:"), redlock.WithMeta(pod))
	if err != nil {
		return err
	}
	defer locker.Close()
	go serveReadiness(probes, locker)

	for {
		err := locker.Do(ctx, "worker", work)
		switch {
		case errors.Is(err, redlock.ErrLost):
			log.Print(err)
		case ctx.Err() != nil && errors.Is(err, context.Canceled):
			return nil
		default:
			return err
		}
	}
}

// serveReadiness serves /readyz, which returns 200 while a quorum is available.
func serveReadiness(probes net.Listener, locker *redlock.Locker) {
	mux := http.NewServeMux()
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := locker.Ready(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	log.Print(http.Serve(probes, mux))
}

// work is a placeholder for your task. Its context is cancelled on SIGTERM or if the lock is lost. After SIGTERM,
// it must return within the pod's terminationGracePeriodSeconds.
func work(ctx context.Context, lock *redlock.Lock) error {
	log.Print("working with token ", lock.Token())
	<-ctx.Done()
	return ctx.Err()
}
