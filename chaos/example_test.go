package chaos_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This example tests an application's Locker options under fault injection. To use real servers, pass
// redlocktest.Processes() to redlocktest.Start.
func ExampleAttack() {
	fleet, err := redlocktest.Start(5, redlocktest.Tapped())
	if err != nil {
		panic(err)
	}
	defer fleet.Close()
	found, err := chaos.Attack(context.Background(), fleet,
		chaos.Config{TTL: 400 * time.Millisecond},
		redlock.WithKeyPrefix("shop:"), redlock.WithTTL(30*time.Second))
	if err != nil {
		panic(err)
	}
	fmt.Println("violations:", found.Err())
}

// This example tests a common lock design, SET NX on a single Redis server, while the server occasionally loses its
// data. Found.Err describes the violations and when they occurred.
func ExampleJudge() {
	fleet, err := redlocktest.Start(1)
	if err != nil {
		panic(err)
	}
	defer fleet.Close()
	db := fleet.Clients()[0]
	acquire := func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error) {
		for !db.SetNX(ctx, name, rand.Text(), ttl).Val() {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			time.Sleep(time.Millisecond)
		}
		return &chaos.Taken{Unlock: func(ctx context.Context) error { return db.Del(ctx, name).Err() }}, nil
	}
	found, err := chaos.Judge(context.Background(), fleet,
		chaos.Config{TTL: 100 * time.Millisecond},
		chaos.Subject{Name: "SET NX", Take: acquire})
	if err != nil {
		panic(err)
	}
	fmt.Println("mutual exclusion violated:", found.Grants > 0)
	// Output: mutual exclusion violated: true
}
