// The footprint suite measures this program, which locks with redsync on the server in its first argument.
package main

import (
	"log"
	"os"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{os.Args[1]}})
	mutex := redsync.New(goredis.NewPool(client)).NewMutex("name")
	if err := mutex.Lock(); err != nil {
		log.Fatal(err)
	}
	if _, err := mutex.Unlock(); err != nil {
		log.Fatal(err)
	}
}
