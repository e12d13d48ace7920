package goredis

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

const lenderDelay = 5 * time.Second

// newSlowBorrowedClient returns an adapter that borrows connections from the application's client, the lender. Every
// pipeline takes lenderDelay, regardless of its deadline.
func newSlowBorrowedClient(t *testing.T, lender redis.UniversalClient) *borrowedClient {
	lender.AddHook(pipelineHook(func(context.Context, []redis.Cmder, redis.ProcessPipelineHook) error {
		time.Sleep(lenderDelay)
		return nil
	}))
	return newAdapter(t, unexportedWrapper{lender}, time.Second).(*borrowedClient)
}

// measureEcho sends ECHO with a passive deadline, and returns how long the call blocked.
func measureEcho(ctx context.Context, client driver.Client, limit time.Duration) time.Duration {
	began := time.Now()
	_ = client.Connect().Do(driver.WithPassiveDeadline(ctx, began.Add(limit)), [][]any{{"echo", "a"}}, make([]wire.Result, 1))
	return time.Since(began)
}

// The application's client ignores deadlines. A deadline-only pipeline still returns on time, because it is left
// running in the background. Only one pipeline at a time can be abandoned like this. Every pipeline takes lenderDelay,
// and measureEcho returns how long a call with the given timeout blocks.
func TestOnlyOneDeadlineOnlyPipelineIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newSlowBorrowedClient(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseDial}))
		deadlineOnly := driver.WithDeadlineOnly(t.Context())
		require.Equal(t, "an ordinary pipeline", measureEcho(t.Context(), client, time.Second), lenderDelay)
		require.Equal(t, "a deadline-only pipeline", measureEcho(deadlineOnly, client, time.Second), time.Second)
		client.DropIdle()
		require.Equal(t, "a second one while the first is running", measureEcho(deadlineOnly, client, time.Second), lenderDelay)

		idleRunner := client.runner.Load()
		client.DropIdle()
		idleRunner.awaitEnd()
		require.Equal(t, "a deadline-only pipeline after DropIdle", measureEcho(deadlineOnly, client, time.Second), time.Second)
		time.Sleep(2 * lenderDelay)
	})
}

// go-redis may panic if a pipeline is just beginning when the application closes its Ring.
func TestCloseWaitsOnlyForThePipelinesOfARing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		measureClose := func(client driver.Client) time.Duration {
			began := time.Now()
			client.Close()
			return time.Since(began)
		}
		plain := newSlowBorrowedClient(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseDial}))
		go measureEcho(driver.WithDeadlineOnly(t.Context()), plain, time.Minute)
		synctest.Wait()
		require.Equal(t, "a Client", measureClose(plain), 0)

		ring := newSlowBorrowedClient(t, redis.NewRing(&redis.RingOptions{}))
		go measureEcho(driver.WithDeadlineOnly(t.Context()), ring, time.Minute)
		synctest.Wait()
		require.Equal(t, "a Ring with a request", measureClose(ring), lenderDelay)

		ring = newSlowBorrowedClient(t, redis.NewRing(&redis.RingOptions{}))
		ring.backgroundConnect.Start()
		synctest.Wait()
		require.Equal(t, "a Ring that connects in the background", measureClose(ring), lenderDelay)
	})
}

// The application's client (the lender) is wrapped, so the adapter borrows its connections. The test sends one pipeline
// with a 1 s deadline. A second pipeline is the background connection attempt.
func TestBorrowedClientConnectsInTheBackgroundOnlyAfterATimeout(t *testing.T) {
	for name, c := range map[string]struct {
		takes         time.Duration
		err           error
		wantPipelines int32
	}{
		"a quick failure":           {time.Millisecond, errHostDown, 1},
		"a slow success":            {2 * time.Second, nil, 1},
		"a failure at the deadline": {time.Second, errHostDown, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var pipelines atomic.Int32
			lender := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseDial})
			lender.AddHook(pipelineHook(func(context.Context, []redis.Cmder, redis.ProcessPipelineHook) error {
				pipelines.Add(1)
				time.Sleep(c.takes)
				return c.err
			}))
			measureEcho(t.Context(), newAdapter(t, unexportedWrapper{lender}, time.Second), time.Second)
			time.Sleep(time.Minute)
			require.Equal(t, "pipelines after "+name, pipelines.Load(), c.wantPipelines)
		})
	}
}

// The runner lives as long as its node, so any data retained per pipeline would accumulate.
func TestRunnerKeepsNothingOfEarlierPipelines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newSlowBorrowedClient(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseDial}))
		measureEcho(driver.WithDeadlineOnly(t.Context()), client, time.Minute)
		r := client.runner.Load()
		require.Equal(t, "elements", len(r.commands)+len(r.results)+len(r.buffer), 0)
		require.Equal(t, "the last command", r.buffer[:1][0], nil)
	})
}
