package redlockotel_test

import (
	"log"

	redlockotel "github.com/quorumlock/redlock/otel"
	"github.com/quorumlock/redlock/redlock"
)

// By default, Observer sends metrics and spans to the global providers configured by your application.
func ExampleObserver() {
	observe, err := redlockotel.Observer()
	if err != nil {
		log.Fatal(err)
	}
	urls := []string{"redis://a:6379", "redis://b:6379", "redis://c:6379"}
	locker, err := redlock.Open(urls, redlock.WithKeyPrefix("lock:"), redlock.WithObserver(observe))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}
