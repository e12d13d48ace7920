// Prometheus shows metrics of locks and nodes: workers contend for three locks
// on five embedded nodes, one of which is killed every few seconds.
//
//	go -C examples run ./prometheus        # then: curl http://127.0.0.1:2112/metrics
//
// The metrics are those of the module github.com/quorumlock/redlock/prometheus,
// which has a dashboard for them too.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/redis/go-redis/v9"

	redlockprometheus "github.com/quorumlock/redlock/prometheus"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func main() {
	log.SetFlags(0)
	listen := flag.String("listen", "127.0.0.1:2112", "where to serve /metrics")
	flag.Parse()
	redis.SetLogger(quiet{}) // the observer tells of nodes that are down
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *listen, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

// run works and serves until ctx ends.
func run(ctx context.Context, listen string, out io.Writer) error {
	fleet, err := redlocktest.Start(5)
	if err != nil {
		return err
	}
	defer fleet.Close()
	metrics := redlockprometheus.New()
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics)
	locker, err := redlock.Open(fleet.URLs(), redlock.WithTTL(3*time.Second), redlock.WithObserver(metrics.Observe))
	if err != nil {
		return err
	}
	defer locker.Close()
	if err := locker.Bootstrap(ctx); err != nil { // the nodes are new: nobody holds anything
		return err
	}

	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	fmt.Fprintf(out, "http://%s/metrics\n", listener.Addr())

	var wg sync.WaitGroup
	defer wg.Wait()
	for range 6 {
		wg.Go(func() { work(ctx, locker) })
	}
	wg.Go(func() { trouble(ctx, fleet) })
	wg.Go(func() {
		<-ctx.Done()
		_ = server.Close()
	})
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

// work takes one of three locks, holds it for a while, and so on.
func work(ctx context.Context, locker *redlock.Locker) {
	for ctx.Err() == nil {
		name := fmt.Sprint("job/", rand.IntN(3))
		_ = locker.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error { // what fails is in the metrics
			pause(ctx, rand.N(50*time.Millisecond))
			return nil
		}, redlock.Wait(time.Second))
	}
}

// trouble kills one node after the other, and starts it again.
func trouble(ctx context.Context, fleet *redlocktest.Fleet) {
	for i := 0; ctx.Err() == nil; i++ {
		n := fleet.Node(i % 5)
		n.Kill()
		pause(ctx, 3*time.Second)
		if err := n.Restart(); err != nil {
			log.Print(err)
		}
		pause(ctx, 15*time.Second) // its quarantine, and some peace
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
