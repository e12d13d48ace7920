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

// borrowSlowly returns the adapter for a wrapper around a client whose pipelines take lenderDelay, whatever their deadline.
func borrowSlowly(t *testing.T, lender redis.UniversalClient) *borrowedClient {
	lender.AddHook(pipelineHook(func(context.Context, []redis.Cmder, redis.ProcessPipelineHook) error {
		time.Sleep(lenderDelay)
		return nil
	}))
	return adapt(t, unexportedWrapper{lender}, time.Second).(*borrowedClient)
}

// timeEcho sends a command with a passive deadline, and returns how long the caller has waited.
func timeEcho(ctx context.Context, client driver.Client, limit time.Duration) time.Duration {
	began := time.Now()
	_ = client.Connect().Do(driver.WithPassiveDeadline(ctx, began.Add(limit)), [][]any{{"echo", "a"}}, make([]wire.Result, 1))
	return time.Since(began)
}

func TestOnlyOnePatientPipelineIsLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := borrowSlowly(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseDial}))
		patient := driver.Patient(t.Context())
		require.Equal(t, "an ordinary pipeline", timeEcho(t.Context(), client, time.Second), lenderDelay)
		require.Equal(t, "a patient pipeline", timeEcho(patient, client, time.Second), time.Second)
		client.DropIdle()
		require.Equal(t, "another beside it", timeEcho(patient, client, time.Second), lenderDelay)

		idleRunner := client.runner.Load()
		client.DropIdle()
		idleRunner.awaitEnd()
		require.Equal(t, "one after a rest", timeEcho(patient, client, time.Second), time.Second)
		time.Sleep(2 * lenderDelay)
	})
}

// go-redis may panic if a pipeline is just beginning when the program closes its Ring.
func TestCloseWaitsOnlyForThePipelinesOfARing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeClose := func(client driver.Client) time.Duration {
			began := time.Now()
			client.Close()
			return time.Since(began)
		}
		plain := borrowSlowly(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseDial}))
		go timeEcho(driver.Patient(t.Context()), plain, time.Minute)
		synctest.Wait()
		require.Equal(t, "a Client", timeClose(plain), 0)

		ring := borrowSlowly(t, redis.NewRing(&redis.RingOptions{}))
		go timeEcho(driver.Patient(t.Context()), ring, time.Minute)
		synctest.Wait()
		require.Equal(t, "a Ring with a request", timeClose(ring), lenderDelay)

		ring = borrowSlowly(t, redis.NewRing(&redis.RingOptions{}))
		ring.backgroundConnect.start()
		synctest.Wait()
		require.Equal(t, "a Ring that connects in the background", timeClose(ring), lenderDelay)
	})
}

func TestLenderConnectsInTheBackgroundOnlyAfterATimeOut(t *testing.T) {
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
			timeEcho(t.Context(), adapt(t, unexportedWrapper{lender}, time.Second), time.Second)
			time.Sleep(time.Minute)
			require.Equal(t, "pipelines after "+name, pipelines.Load(), c.wantPipelines)
		})
	}
}

// The runner lives as long as its node, so what it kept of each pipeline would add up.
func TestRunnerKeepsNothingOfEarlierPipelines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := borrowSlowly(t, redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuseDial}))
		timeEcho(driver.Patient(t.Context()), client, time.Minute)
		r := client.runner.Load()
		require.Equal(t, "elements", len(r.commands)+len(r.results)+len(r.buffer), 0)
		require.Equal(t, "the last command", r.buffer[:1][0], nil)
	})
}
