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

// The hook retries after BUSY. Its retry is rejected if a later pipeline has been written in the meantime. Once a hook
// is known to retry, Exchange stops calling onWritten, so that the next pipeline is not sent ahead of a retry.
func TestHookRetriesOnlyWhileThatKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := mustConnectWithHook(t, server.options(), func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if err := next(ctx, cmds); !redis.HasErrorPrefix(err, "BUSY") {
				return err
			}
			return next(ctx, cmds)
		})
		first := startGets(t, conn, "a")
		second := startGets(t, conn, "b")
		server.reply("-BUSY script", ":2")
		require.Equal(t, "written", server.takeCommands(), "get a, get b")
		require.Equal(t, "first", first.waitForResults(), "BUSY script")
		require.Equal(t, "the error of the first", first.err, errOvertaken)
		require.Equal(t, "second", second.waitForResults(), "2")

		third := startGets(t, conn, "c")
		server.reply("-BUSY script")
		server.reply(":3")
		require.Equal(t, "written", server.takeCommands(), "get c, get c")
		require.Equal(t, "third", third.waitForResults(), "3")
		require.Equal(t, "write reports", third.writeReports.Load(), 0)
	})
}

// The caller must get the results of its own two commands, whatever the hook sends. wantReports counts the calls of
// Exchange's onWritten callback, which signals that the next pipeline may be sent before the replies arrive.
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
				exchange := startGets(t, mustConnectWithHook(t, server.options(), test.hook), "a", "b")
				for _, reply := range test.replies {
					server.reply(reply)
				}
				require.Equal(t, "results", exchange.waitForResults(), "1, 2")
				require.Equal(t, "written", server.takeCommands(), test.wantCommands)
				require.Equal(t, "write reports", exchange.writeReports.Load(), test.wantReports)
			})
		})
	}
}

// earlyReturnHook returns a hook that, for the key "slow", fails after 1 ms and calls next from a goroutine after
// delay.
func earlyReturnHook(delay time.Duration) pipelineHook {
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

// The hook returns after 1 ms and forwards its pipeline after 10 ms. That pipeline must be dropped, because an acquire
// that is sent late could run after its release.
func TestNothingIsSentAfterTheHooksHaveReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := mustConnectWithHook(t, server.options(), earlyReturnHook(10*time.Millisecond))
		<-startGets(t, conn, "slow").returned
		second := startGets(t, conn, "b")
		time.Sleep(20 * time.Millisecond)
		server.reply(":2")
		require.Equal(t, "written", server.takeCommands(), "get b")
		require.Equal(t, "second", second.waitForResults(), "2")
	})
}

// The hook forwards its pipeline from a goroutine and returns before the reply. Exchange must still wait for the reply.
func TestExchangeOutlastsAHookThatLeavesItsPipelineRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		exchange := startGets(t, mustConnectWithHook(t, server.options(), earlyReturnHook(0)), "slow")
		time.Sleep(20 * time.Millisecond)
		server.reply(":1")
		require.Equal(t, "result", exchange.waitForResults(), "1")
	})
}

func TestRecoveredPanicLeavesNoPipelineWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := newScriptedServer().options()
		options.OnConnect = func(context.Context, *redis.Conn) error { panic("an application bug") }
		appClient := redis.NewClient(options)
		appClient.AddHook(pipelineHook(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) (err error) {
			defer func() {
				if reason := recover(); reason != nil {
					err = fmt.Errorf("recovered: %v", reason)
				}
			}()
			return next(ctx, cmds)
		}))
		conn := newAdapter(t, appClient, time.Second).Connect()
		defer conn.Close(discardConn)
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

func TestLimiterChecksEachPipelineAndKeepsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		limiter := &scriptedLimiter{refusals: make(chan error, 1)}
		options := server.options()
		options.Limiter = limiter
		conn := mustConnect(t, newAdapter(t, redis.NewClient(options), time.Second))
		limiter.reported = nil

		first := startGets(t, conn, "a")
		limiter.refusals <- errors.New("too many")
		refused := startGets(t, conn, "b")
		server.reply("-OOM full")
		require.Equal(t, "first", first.waitForResults(), "OOM full")
		require.Equal(t, "refused", refused.waitForResults(), "too many")
		third := startGets(t, conn, "c")
		require.Equal(t, "written", server.takeCommands(), "get a, get c")
		server.reply(":3")
		require.Equal(t, "third", third.waitForResults(), "3")
		require.Equal(t, "reported", strings.Join(limiter.reported, ", "), "OOM full, <nil>")
	})
}

func TestBufferOfALargePipelineIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := mustConnect(t, newAdapter(t, redis.NewClient(server.options()), time.Second))
		exchange := startGets(t, conn, strings.Repeat("k", 1<<20))
		server.reply(":1")
		require.Equal(t, "result", exchange.waitForResults(), "1")
		require.Equal(t, "the buffer is small", cap(*encodingBuffers.Get().(*[]byte)) < 1<<20, true)
	})
}

func TestHookMayForwardAnEmptyPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		options.Limiter = new(failureCounter)
		conn := mustConnectWithHook(t, options, func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			return cmp.Or(next(ctx, nil), next(ctx, cmds))
		})
		exchange := startGets(t, conn, "a")
		server.reply(":1")
		require.Equal(t, "result", exchange.waitForResults(), "1")
		require.Equal(t, "write reports", exchange.writeReports.Load(), 1)
	})
}

// Typed commands are sent through go-redis instead of the stream, and that path must preserve the order too.
func TestHookCannotRetryWithATypedCommandOutOfOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := mustConnectWithHook(t, server.options(), func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if err := next(ctx, cmds); err == nil {
				return nil
			}
			return next(ctx, []redis.Cmder{redis.NewStringCmd(ctx, "get", "again")})
		})
		first := startGets(t, conn, "a")
		startGets(t, conn, "b")
		server.reply("-BUSY script", ":2")
		<-first.returned
		require.Equal(t, "error", first.err, errOvertaken)
		require.Equal(t, "written", server.takeCommands(), "get a, get b")
	})
}

// A hook may retry after it has returned. The retry must not be mistaken for the next pipeline.
func TestHookThatHasGivenUpCannotRetryDuringTheNextPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		retried := make(chan error, 1)
		conn := mustConnectWithHook(t, server.options(), func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if cmds[0].Args()[1] != "a" {
				return next(ctx, cmds)
			}
			_ = next(ctx, cmds)
			time.AfterFunc(time.Millisecond, func() { retried <- next(ctx, cmds) })
			return context.DeadlineExceeded
		})
		startGets(t, conn, "a")
		server.reply("-BUSY script")
		startGets(t, conn, "b")
		require.Equal(t, "the retry", <-retried, errHooksReturned)
		server.reply(":2")
		require.Equal(t, "written", server.takeCommands(), "get a, get b")
	})
}

// Each chain has a redis.Conn with all hooks of the application, which costs many allocations.
func TestSequentialPipelinesShareOneHookChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		conn := mustConnect(t, newAdapter(t, redis.NewClient(server.options()), time.Second)).(*dedicatedConn)
		require.Equal(t, "idle chains", len(conn.idleHookChains), 1)
		chain := conn.idleHookChains[0]
		for _, reply := range []string{":1", "-NOSCRIPT no such script", "-OOM full"} {
			exchange := startGets(t, conn, "a")
			server.reply(reply)
			require.Equal(t, "result", exchange.waitForResults(), reply[1:])
			require.Equal(t, "only the first chain is idle", slices.Equal(conn.idleHookChains, []*hookChain{chain}), true)
			require.Equal(t, "errors retained by the chain", len(chain.serverErrors), 0)
		}
	})
}
