package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// accessToken returns the cached access token. If the token has expired, one caller logs in and the others reuse
// the result.
func accessToken(ctx context.Context, locker *redlock.Locker, client redis.UniversalClient) (string, error) {
	access, err := client.Get(ctx, "access").Result()
	if !errors.Is(err, redis.Nil) {
		return access, err
	}
	err = locker.Do(ctx, "refresh:access", func(_ context.Context, lock *redlock.Lock) error {
		ctx, cancel := context.WithTimeout(lock.Context(), 10*time.Second) // Finish even if the request is cancelled.
		defer cancel()
		access, err = client.Get(ctx, "access").Result() // The previous holder may have refreshed it.
		if !errors.Is(err, redis.Nil) {
			return err
		}
		access, err = logIn(ctx)
		if err != nil {
			return err
		}
		return client.Set(ctx, "access", access, time.Hour).Err()
	}, redlock.Wait(30*time.Second))
	return access, err
}

// logIn simulates a slow request to an identity provider.
func logIn(ctx context.Context) (string, error) {
	fmt.Println("logging in")
	time.Sleep(100 * time.Millisecond)
	return "abc", ctx.Err()
}

// One caller refreshes an access token while the others wait, then read the new token from the cache. The key prefix
// keeps the lock's key separate from the cache key. An outage can cause a duplicate login.
func ExampleLocker_Do_refresh() {
	ctx := context.Background()
	fleet, err := redlocktest.Start(1)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	client := fleet.Node(0).Client()
	if err := redlocktest.BootstrapThrowAway(ctx, client); err != nil { // Skips the quarantine. For tests only.
		log.Fatal(err)
	}
	locker, err := redlock.NewUniversal(client, redlock.WithKeyPrefix("lock:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	var callers sync.WaitGroup
	for range 3 {
		callers.Go(func() { fmt.Println(accessToken(ctx, locker, client)) })
	}
	callers.Wait()
	// Output:
	// logging in
	// abc <nil>
	// abc <nil>
	// abc <nil>
}
