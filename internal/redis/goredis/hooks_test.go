package goredis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestTimeoutAppliesEvenIfAHookReplacesTheContext(t *testing.T) {
	for name, limit := range map[string]time.Duration{"none": 0, "longer": time.Hour, "shorter": time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				replaceContext := func(_ context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
					if limit == 0 {
						return next(context.Background(), cmds)
					}
					ctx, cancel := context.WithTimeout(context.Background(), limit)
					defer cancel()
					return next(ctx, cmds)
				}
				conn := mustConnectWithHook(t, newScriptedServer().options(), replaceContext)
				began := time.Now()
				<-startGets(t, conn, "a").returned
				require.Equal(t, "time waited for an unresponsive server", time.Since(began), exchangeTimeout)
			})
		})
	}
}

// annotatedReply is a hook's error wrapper that still implements redis.Error.
type annotatedReply struct{ cause error }

func (e annotatedReply) Error() string { return "cache: " + e.cause.Error() }
func (e annotatedReply) Unwrap() error { return e.cause }
func (annotatedReply) RedisError()     {}

func TestServerErrorIsFoundInTheErrorOfAHook(t *testing.T) {
	const moved = resp.ServerError("MOVED 1 other:1")
	require.Equal(t, "%w", translateError(fmt.Errorf("cache: %w", moved)), error(moved))
	require.Equal(t, "joined", translateError(errors.Join(errors.New("cache"), moved)), error(moved))
	require.Equal(t, "own type", translateError(annotatedReply{cause: moved}), error(moved))
	require.Equal(t, "%v", translateError(fmt.Errorf("cache: %v. Please use EVAL", errNoScript)), error(errNoScript))
	require.Equal(t, "nil", translateError(fmt.Errorf("no Sentinel: %w", redis.Nil)).Error(), "no Sentinel: redis: nil")
}

func TestHookCannotHideAServerErrorOnADedicatedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		replaceError := func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			_ = next(ctx, cmds)
			cmds[0].SetErr(errors.New("the cache has failed"))
			return cmds[0].Err()
		}
		exchange := startGets(t, mustConnectWithHook(t, server.options(), replaceError), "a")
		server.reply("-MOVED 1 other:1")
		require.Equal(t, "the result", exchange.waitForResults(), "MOVED 1 other:1")
	})
}

func TestNoScriptSurvivesAHookThatClearsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		clearError := func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			_ = next(ctx, cmds)
			cmds[0].SetErr(nil)
			return nil
		}
		exchange := startGets(t, mustConnectWithHook(t, server.options(), clearError), "a")
		server.reply("-" + errNoScript.Error())
		require.Equal(t, "the result", exchange.waitForResults(), errNoScript.Error())
	})
}

func TestLateReplyToOnConnectIsNotGivenToARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		options.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
			_ = conn.ClientSetName(ctx, "orders").Err()
			go server.reply("+late")
			return nil
		}
		conn := newAdapter(t, redis.NewClient(options), time.Second).Connect()
		defer conn.Close(discardConn)
		results := make([]wire.Result, 1)
		err := conn.Do(t.Context(), [][]any{{"get", "a"}}, results)
		require.Equal(t, "the value", results[0].Value, nil)
		require.Equal(t, "the error is the timeout", errors.Is(err, os.ErrDeadlineExceeded), true)
		time.Sleep(time.Second)
		require.Equal(t, "commands", server.takeCommands(), "client setname orders")
	})
}
