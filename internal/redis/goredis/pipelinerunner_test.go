package goredis

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// slowEchoHook answers each command with its first argument after a delay. Like go-redis by default, it ignores the
// context.
type slowEchoHook struct{ delay time.Duration }

func (slowEchoHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (slowEchoHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h slowEchoHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(_ context.Context, cmds []redis.Cmder) error {
		time.Sleep(h.delay)
		for _, cmd := range cmds {
			if cmd.Args()[1] == nil {
				panic("the command has changed while it was in flight")
			}
			cmd.(*redis.Cmd).SetVal(cmd.Args()[1])
		}
		return nil
	}
}

func TestRunnerAbandonsAPipelineAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 5 * time.Second
		client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
		defer client.Close()
		client.AddHook(slowEchoHook{delay: delay})
		runner := newPipelineRunner(t.Context(), client)
		within := func(limit time.Duration) context.Context {
			return driver.WithPassiveDeadline(t.Context(), time.Now().Add(limit))
		}
		commands := [][]any{{"echo", "first"}}
		results := make([]wire.Result, 1)

		began := time.Now()
		require.Equal(t, "first reservation", runner.reserve(), true)
		require.Equal(t, "error", runner.run(within(time.Second), commands, results), context.DeadlineExceeded)
		require.Equal(t, "time", time.Since(began), time.Second)
		clear(commands[0])
		require.Equal(t, "reservation during the pipeline", runner.reserve(), false)

		time.Sleep(delay)
		require.Equal(t, "result after the deadline", results[0].Value, nil)
		require.Equal(t, "reservation after the pipeline", runner.reserve(), true)
		require.NoError(t, runner.run(within(2*delay), [][]any{{"echo", "second"}}, results))
		require.Equal(t, "result", results[0].Value, "second")
	})
}
