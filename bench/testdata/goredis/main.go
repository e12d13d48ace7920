// This program has only go-redis. The suite footprint compares the sizes of its neighbours with it.
package main

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewUniversalClient(&redis.UniversalOptions{})
	fmt.Println(client.Ping(context.Background()))
}
