// The suite footprint measures the size of this program, which locks with redsync.
package main

import (
	"fmt"
	"log"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewUniversalClient(&redis.UniversalOptions{})
	mutex := redsync.New(goredis.NewPool(client)).NewMutex("name")
	if err := mutex.Lock(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(mutex.Unlock())
}
