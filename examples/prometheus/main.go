// Prometheus serves lock and node metrics while workers contend for three locks
// on five embedded nodes, one of which is killed every few seconds.
//
//	go -C examples run ./prometheus        # then: curl http://127.0.0.1:2112/metrics
//
// The metrics are provided by github.com/quorumlock/redlock/prometheus,
// which also includes a dashboard.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/quorumlock/redlock/examples/internal/stage"
	redlockprometheus "github.com/quorumlock/redlock/prometheus"
	"github.com/quorumlock/redlock/redlock"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:2112", "address on which to serve /metrics")
	flag.Parse()
	stage.Main("", func(ctx context.Context, s *stage.Stage) error {
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
		defer stop()
		listener, err := net.Listen("tcp", *listen)
		if err != nil {
			return err
		}
		fmt.Printf("http://%s/metrics\n", listener.Addr())
		server := &http.Server{Handler: observe(ctx, s), ReadHeaderTimeout: 5 * time.Second}
		context.AfterFunc(ctx, func() { _ = server.Close() })
		if err := server.Serve(listener); ctx.Err() == nil {
			return err
		}
		return nil
	})
}

// observe starts the workers, periodically kills a node, and returns the metrics handler.
func observe(ctx context.Context, s *stage.Stage) http.Handler {
	metrics, registry := redlockprometheus.New(), prometheus.NewRegistry()
	registry.MustRegister(metrics)
	locker := s.Host(redlock.WithObserver(metrics.Observe)) // In your application, pass this option to redlock.Open.
	for range 6 {
		go func() {
			for ctx.Err() == nil { // Failures are recorded in the metrics.
				_ = locker.Do(ctx, fmt.Sprint("job/", rand.IntN(3)), func(context.Context, *redlock.Lock) error {
					time.Sleep(rand.N(50 * time.Millisecond))
					return nil
				}, redlock.Wait(time.Second))
			}
		}()
	}
	go func() {
		for i := 0; ctx.Err() == nil; i = (i + 1) % 5 {
			s.Nodes.Node(i).Kill()
			time.Sleep(3 * time.Second)
			if err := s.Nodes.Node(i).Restart(); err != nil && ctx.Err() == nil {
				log.Print(err)
			}
			time.Sleep(15 * time.Second) // Allow for the quarantine and a period of normal operation.
		}
	}()
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return mux
}
