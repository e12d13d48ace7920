// The suite footprint measures the size of this program, which locks with this library.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

func main() {
	client := redis.NewUniversalClient(&redis.UniversalOptions{})
	locker, err := redlock.NewUniversal(client)
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	fmt.Println(locker.Do(context.Background(), "name", func(context.Context, *redlock.Lock) error { return nil }))
}
