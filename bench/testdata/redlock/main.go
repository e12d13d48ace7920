// The footprint suite measures this program, which makes the README's call on the server in its first argument.
// A second argument "best-effort" adds that option.
package main

import (
	"context"
	"log"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

func main() {
	client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{os.Args[1]}})
	var options []redlock.Option
	if slices.Contains(os.Args[2:], "best-effort") {
		options = append(options, redlock.WithBestEffort())
	}
	locker, err := redlock.NewUniversal(client, options...)
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	doNothing := func(context.Context, *redlock.Lock) error { return nil }
	if err := locker.Do(ctx, "name", doNothing, redlock.Wait(time.Minute)); err != nil {
		log.Fatal(err)
	}
}
