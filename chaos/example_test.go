package chaos_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This example tests an application's Locker options under fault injection, and writes chaos-report/report.html. To use
// real servers, pass redlocktest.Processes() to redlocktest.Start.
func ExampleAttack() {
	fleet, err := redlocktest.Start(5, redlocktest.Tapped())
	if err != nil {
		panic(err)
	}
	defer fleet.Close()
	began := time.Now()
	cfg := chaos.Config{Seed: uint64(began.Unix()), TTL: 400 * time.Millisecond, Dir: "chaos-report"}
	log.Println("seed", cfg.Seed)
	found, err := chaos.Attack(context.Background(), fleet, cfg, redlock.WithKeyPrefix("shop:"), redlock.WithTTL(30*time.Second))
	if err != nil {
		panic(err)
	}
	fmt.Println("violations:", found.Err())

	results := &report.Report{Seed: cfg.Seed, Began: began, Took: found.Took}
	found.Report(results)
	if err := report.Write(cfg.Dir, results); err != nil {
		panic(err)
	}
}

// This example tests a common lock design: SET NX on a single Redis server, and DEL to unlock. It has two holders after
// a late Unlock, and after the server has lost its data. Found.Err describes the violations and their causes.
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
	cfg := chaos.Config{Seed: uint64(time.Now().Unix()), TTL: 100 * time.Millisecond}
	log.Println("seed", cfg.Seed)
	found, err := chaos.Judge(context.Background(), fleet, cfg, chaos.Subject{Name: "SET NX", Take: acquire})
	if err != nil {
		panic(err)
	}
	fmt.Println("mutual exclusion violated:", found.Grants > 0)
	// Output: mutual exclusion violated: true
}
