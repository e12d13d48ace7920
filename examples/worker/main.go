// Command worker runs its work on one pod at a time, on the nodes that REDLOCK_NODES lists.
//
// It waits for its lock again after a loss. It exits with 0 on SIGTERM, and with 1 if the work fails or waiting
// cannot help, as with a password that is wrong from the start.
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
	address := flag.String("listen", ":8080", "the `address` that serves /readyz")
	flag.Parse()
	probes, err := net.Listen("tcp", *address)
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	nodes := redlock.SplitNodes(os.Getenv("REDLOCK_NODES"))
	if err := run(ctx, nodes, probes); err != nil {
		// log.Fatal skips deferred calls, so it comes after run has closed the Locker.
		log.Fatal(err)
	}
}

// run works under the lock until ctx ends. It stops the work before it closes the Locker, so the next pod gets the
// lock at once and the two never overlap.
func run(ctx context.Context, nodes []string, probes net.Listener) error {
	locker, err := redlock.Open(nodes, redlock.WithKeyPrefix("lock:"))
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

// serveReadiness answers /readyz with 200 while a majority of the nodes can vote.
func serveReadiness(probes net.Listener, locker *redlock.Locker) {
	mux := http.NewServeMux()
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := locker.Ready(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	log.Print(http.Serve(probes, mux))
}

// work stands for your work. Its context ends on SIGTERM and when the lock is lost. After SIGTERM it must return
// within the pod's terminationGracePeriodSeconds.
func work(ctx context.Context, k *redlock.Lock) error {
	log.Print("working with token ", k.Token())
	<-ctx.Done()
	return ctx.Err()
}
