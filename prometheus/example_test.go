package redlockprometheus_test

import (
	"log"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	redlockprometheus "github.com/quorumlock/redlock/prometheus"
	"github.com/quorumlock/redlock/redlock"
)

// Register and serve the metrics like any other Prometheus collector.
func ExampleNew() {
	metrics := redlockprometheus.New()
	prometheus.MustRegister(metrics)
	urls := []string{"redis://a:6379", "redis://b:6379", "redis://c:6379"}
	locker, err := redlock.Open(urls, redlock.WithKeyPrefix("lock:"), redlock.WithObserver(metrics.Observe))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	http.Handle("/metrics", promhttp.Handler())
}
