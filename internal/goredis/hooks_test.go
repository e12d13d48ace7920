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

	"github.com/quorumlock/redlock/internal/wire"
)

func TestTimeLimitHoldsWhateverContextAHookPassesOn(t *testing.T) {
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
				conn := connectWithHook(t, newScriptedServer().options(), replaceContext)
				began := time.Now()
				<-startExchange(t, conn, "a").returned
				want(t, "the wait for a silent server", time.Since(began), exchangeTimeout)
			})
		})
	}
}

// annotatedReply is the error of a hook that keeps the marker of a server's errors.
type annotatedReply struct{ cause error }

func (e annotatedReply) Error() string { return "cache: " + e.cause.Error() }
func (e annotatedReply) Unwrap() error { return e.cause }
func (annotatedReply) RedisError()     {}

func TestServerErrorIsFoundInTheErrorOfAHook(t *testing.T) {
	for name, wrap := range map[string]func(error) error{
		"%w":       func(err error) error { return fmt.Errorf("cache: %w", err) },
		"joined":   func(err error) error { return errors.Join(errors.New("cache"), err) },
		"own type": func(err error) error { return annotatedReply{cause: err} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newScriptedServer()
				wrapErrors := func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
					err := next(ctx, cmds)
					cmds[0].SetErr(wrap(cmds[0].Err()))
					return wrap(err)
				}
				exchange := startExchange(t, connectWithHook(t, server.options(), wrapErrors), "a")
				server.reply("-MOVED 1 other:1")
				want(t, "the result", exchange.outcome(), "MOVED 1 other:1")
			})
		})
	}
}

func TestReplyThatOnConnectHasLeftUnreadGoesToNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		options.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
			_ = conn.ClientSetName(ctx, "orders").Err()
			go server.reply("+late")
			return nil
		}
		conn := adapt(t, redis.NewClient(options), time.Second).Connect()
		defer conn.Close(false)
		results := make([]wire.Result, 1)
		err := conn.Do(t.Context(), [][]any{{"get", "a"}}, results)
		want(t, "the value", results[0].Value, nil)
		want(t, "the error is the time-out", errors.Is(err, os.ErrDeadlineExceeded), true)
		time.Sleep(time.Second)
		want(t, "commands", server.newCommands(), "client setname orders")
	})
}
