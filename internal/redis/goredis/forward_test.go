package goredis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestHookRetriesOnlyWhileThatKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := connectWithHook(t, server.options(), func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if err := next(ctx, cmds); !redis.HasErrorPrefix(err, "BUSY") {
				return err
			}
			return next(ctx, cmds)
		})
		first := startExchange(t, conn, "a")
		second := startExchange(t, conn, "b")
		server.reply("-BUSY script", ":2")
		require.Equal(t, "written", server.newCommands(), "get a, get b")
		require.Equal(t, "first", first.outcome(), "BUSY script")
		require.Equal(t, "the error of the first", first.err, errOvertaken)
		require.Equal(t, "second", second.outcome(), "2")

		third := startExchange(t, conn, "c")
		server.reply("-BUSY script")
		server.reply(":3")
		require.Equal(t, "written", server.newCommands(), "get c, get c")
		require.Equal(t, "third", third.outcome(), "3")
		require.Equal(t, "write reports", third.writeReports.Load(), 0)
	})
}

func TestHooksMayChangeAPipeline(t *testing.T) {
	for name, test := range map[string]struct {
		hook         pipelineHook
		replies      []string
		wantCommands string
		wantReports  int32
	}{
		"split": {
			hook: func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
				return cmp.Or(next(ctx, cmds[:1]), next(ctx, cmds[1:]))
			},
			replies: []string{":1", ":2"}, wantCommands: "get a, get b",
		},
		"rewrite": {
			hook: func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
				cmds[0].Args()[1] = "prefix:a"
				return next(ctx, cmds)
			},
			replies: []string{":1", ":2"}, wantCommands: "get prefix:a, get b", wantReports: 1,
		},
		"add a generic command": {
			hook: func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
				return next(ctx, append([]redis.Cmder{redis.NewCmd(ctx, "incr", "n")}, cmds...))
			},
			replies: []string{":9", ":1", ":2"}, wantCommands: "incr n, get a, get b", wantReports: 1,
		},
		"add a typed command": {
			hook: func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
				return next(ctx, append(cmds, redis.NewIntCmd(ctx, "wait", 1, 0)))
			},
			replies: []string{":1", ":2", ":9"}, wantCommands: "get a, get b, wait 1 0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newScriptedServer()
				exchange := startExchange(t, connectWithHook(t, server.options(), test.hook), "a", "b")
				for _, reply := range test.replies {
					server.reply(reply)
				}
				require.Equal(t, "results", exchange.outcome(), "1, 2")
				require.Equal(t, "written", server.newCommands(), test.wantCommands)
				require.Equal(t, "write reports", exchange.writeReports.Load(), test.wantReports)
			})
		})
	}
}

// impatientHook returns after a millisecond, and calls next in a goroutine after the delay.
func impatientHook(delay time.Duration) pipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		if cmds[0].Args()[1] != "slow" {
			return next(ctx, cmds)
		}
		go func() {
			time.Sleep(delay)
			_ = next(ctx, cmds)
		}()
		time.Sleep(time.Millisecond)
		return context.DeadlineExceeded
	}
}

// An acquire that is sent late could run after its release.
func TestNothingIsSentAfterTheHooksHaveReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := connectWithHook(t, server.options(), impatientHook(10*time.Millisecond))
		<-startExchange(t, conn, "slow").returned
		second := startExchange(t, conn, "b")
		time.Sleep(20 * time.Millisecond)
		server.reply(":2")
		require.Equal(t, "written", server.newCommands(), "get b")
		require.Equal(t, "second", second.outcome(), "2")
	})
}

func TestExchangeOutlastsAHookThatLeavesItsPipelineRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		exchange := startExchange(t, connectWithHook(t, server.options(), impatientHook(0)), "slow")
		time.Sleep(20 * time.Millisecond)
		server.reply(":1")
		require.Equal(t, "result", exchange.outcome(), "1")
	})
}

func TestRecoveredPanicLeavesNoPipelineWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		options.OnConnect = func(context.Context, *redis.Conn) error { panic("a bug of the program") }
		program := redis.NewClient(options)
		program.AddHook(pipelineHook(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) (err error) {
			defer func() {
				if reason := recover(); reason != nil {
					err = fmt.Errorf("recovered: %v", reason)
				}
			}()
			return next(ctx, cmds)
		}))
		conn := adapt(t, program, time.Second).Connect()
		defer conn.Close(false)
		for range 2 {
			_, err := send(t, conn, "get", "a")
			require.Equal(t, "the pipeline fails", err != nil, true)
		}
	})
}

// scriptedLimiter refuses one pipeline for each error that it is given, and records the reported results.
type scriptedLimiter struct {
	refusals chan error
	reported []string
}

func (l *scriptedLimiter) Allow() error {
	select {
	case refusal := <-l.refusals:
		return refusal
	default:
		return nil
	}
}

func (l *scriptedLimiter) ReportResult(err error) { l.reported = append(l.reported, fmt.Sprint(err)) }

func TestLimiterJudgesEachPipelineAndKeepsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		limiter := &scriptedLimiter{refusals: make(chan error, 1)}
		options := server.options()
		options.Limiter = limiter
		conn := connectStream(t, adapt(t, redis.NewClient(options), time.Second))
		limiter.reported = nil

		first := startExchange(t, conn, "a")
		limiter.refusals <- errors.New("too many")
		refused := startExchange(t, conn, "b")
		server.reply("-OOM full")
		require.Equal(t, "first", first.outcome(), "OOM full")
		require.Equal(t, "refused", refused.outcome(), "too many")
		third := startExchange(t, conn, "c")
		require.Equal(t, "written", server.newCommands(), "get a, get c")
		server.reply(":3")
		require.Equal(t, "third", third.outcome(), "3")
		require.Equal(t, "reported", strings.Join(limiter.reported, ", "), "OOM full, <nil>")
	})
}

func TestBufferOfALargePipelineIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := connectStream(t, adapt(t, redis.NewClient(server.options()), time.Second))
		exchange := startExchange(t, conn, strings.Repeat("k", 1<<20))
		server.reply(":1")
		require.Equal(t, "result", exchange.outcome(), "1")
		require.Equal(t, "the buffer is small", cap(*encodingBuffers.Get().(*[]byte)) < 1<<20, true)
	})
}

func TestHookMayPassOnNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		options.Limiter = new(failureCounter)
		conn := connectWithHook(t, options, func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			return cmp.Or(next(ctx, nil), next(ctx, cmds))
		})
		exchange := startExchange(t, conn, "a")
		server.reply(":1")
		require.Equal(t, "result", exchange.outcome(), "1")
		require.Equal(t, "write reports", exchange.writeReports.Load(), 1)
	})
}

// Only go-redis can send a typed command, and it must keep the order too.
func TestHookCannotRetryWithATypedCommandOutOfOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := connectWithHook(t, server.options(), func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if err := next(ctx, cmds); err == nil {
				return nil
			}
			return next(ctx, []redis.Cmder{redis.NewStringCmd(ctx, "get", "again")})
		})
		first := startExchange(t, conn, "a")
		startExchange(t, conn, "b")
		server.reply("-BUSY script", ":2")
		<-first.returned
		require.Equal(t, "error", first.err, errOvertaken)
		require.Equal(t, "written", server.newCommands(), "get a, get b")
	})
}

// A hook that has given up on its first try may still make a second, which must not pass for the next pipeline.
func TestHookThatHasGivenUpCannotRetryDuringTheNextPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		retried := make(chan error, 1)
		conn := connectWithHook(t, server.options(), func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if cmds[0].Args()[1] != "a" {
				return next(ctx, cmds)
			}
			_ = next(ctx, cmds)
			time.AfterFunc(time.Millisecond, func() { retried <- next(ctx, cmds) })
			return context.DeadlineExceeded
		})
		startExchange(t, conn, "a")
		server.reply("-BUSY script")
		startExchange(t, conn, "b")
		require.Equal(t, "the retry", <-retried, errHooksReturned)
		server.reply(":2")
		require.Equal(t, "written", server.newCommands(), "get a, get b")
	})
}

// Each chain has a redis.Conn with all hooks of the program, which costs many allocations.
func TestPipelinesInTurnShareOneHookChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := connectStream(t, adapt(t, redis.NewClient(server.options()), time.Second)).(*dedicatedConn)
		require.Equal(t, "idle chains", len(conn.idleHookChains), 1)
		chain := conn.idleHookChains[0]
		for _, reply := range []string{":1", "-NOSCRIPT no such script", "-OOM full"} {
			exchange := startExchange(t, conn, "a")
			server.reply(reply)
			require.Equal(t, "result", exchange.outcome(), reply[1:])
			require.Equal(t, "only the first chain is idle", slices.Equal(conn.idleHookChains, []*hookChain{chain}), true)
			require.Equal(t, "errors that it has kept", len(chain.serverErrors), 0)
		}
	})
}
