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

// This example tests your own lock options on your own fleet. Add redlocktest.Processes to the options of the fleet to
// use real servers.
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
	fmt.Println("promises that were broken:", found.Err())
}

// This example judges a common lock: SET NX on a single Redis, which here loses its data now and then. Found.Err says
// which violations were found, and when they happened.
func ExampleJudge() {
	fleet, err := redlocktest.Start(1)
	if err != nil {
		panic(err)
	}
	defer fleet.Close()
	db := fleet.Clients()[0]
	take := func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error) {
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
		chaos.Subject{Name: "SET NX", Take: take})
	if err != nil {
		panic(err)
	}
	fmt.Println("two had the lock at a time:", found.Grants > 0)
	// Output: two had the lock at a time: true
}
