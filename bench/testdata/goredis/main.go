// This program only pings the server in its first argument. It is the baseline of the footprint suite.
package main

import (
	"context"
	"log"
	"os"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{os.Args[1]}})
	if err := client.Ping(context.Background()).Err(); err != nil {
		log.Fatal(err)
	}
}
