package userclient

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// SampleKey is the key by which hooks are asked how they change keys.
const SampleKey = "sample-key"

// Probe is the result of passing a sample command through a client's hooks. No server receives the command.
type Probe struct {
	// Key is what the hooks have made of the command's key.
	Key string
	// Panic is non-nil if a hook has panicked.
	Panic error
}

// ProbeCommand probes the hooks with a single script for this key.
func ProbeCommand(client redis.UniversalClient, timeout time.Duration, key string) Probe {
	return probe(client, timeout, wrapSingle, newScript(key))
}

// PanicOnSetup returns the panic of a hook for HELLO, with which go-redis sets up each connection.
func PanicOnSetup(client redis.UniversalClient, timeout time.Duration) error {
	return probe(client, timeout, wrapSingle, redis.NewMapStringInterfaceCmd(context.Background(), "hello", 2)).Panic
}

// PanicOnDiscovery returns the panic of a hook for CLUSTER SLOTS.
func PanicOnDiscovery(client redis.UniversalClient, timeout time.Duration) error {
	return probe(client, timeout, wrapSingle, redis.NewClusterSlotsCmd(context.Background(), "cluster", "slots")).Panic
}

// ProbePipeline probes the hooks with a pipeline that has a script for this key.
func ProbePipeline(client redis.UniversalClient, timeout time.Duration, key string) Probe {
	return probe(client, timeout, redis.Hook.ProcessPipelineHook, newScript(key))
}

// wrapFunc puts a hook in front of next. It returns nil if the hook does not take part.
type wrapFunc func(hook redis.Hook, next redis.ProcessPipelineHook) redis.ProcessPipelineHook

// wrapSingle is the wrapFunc for single commands, which it represents as pipelines of one command.
func wrapSingle(hook redis.Hook, next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	wrapped := hook.ProcessHook(func(ctx context.Context, cmd redis.Cmder) error { return next(ctx, []redis.Cmder{cmd}) })
	if wrapped == nil {
		return nil
	}
	return func(ctx context.Context, cmds []redis.Cmder) error { return wrapped(ctx, cmds[0]) }
}

func probe(client redis.UniversalClient, timeout time.Duration, wrap wrapFunc, sample redis.Cmder) Probe {
	key := keyOfScript(sample, "")
	run := func(_ context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			key = keyOfScript(cmd, key)
		}
		return nil
	}
	for _, hook := range slices.Backward(Hooks(client)) {
		run = wrapWithoutStopping(wrap, hook, run)
	}
	panicked := catchPanic(timeout, func(ctx context.Context) error { return run(ctx, []redis.Cmder{sample}) })
	return Probe{Key: key, Panic: panicked}
}

// wrapWithoutStopping calls next even if the hook panics or rejects the command. Otherwise, a tracer or an open circuit
// breaker would hide the key prefix of another hook.
func wrapWithoutStopping(wrap wrapFunc, hook redis.Hook, next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	var hasCalledNext atomic.Bool // A hook may call next in another goroutine.
	wrapped := wrap(hook, func(ctx context.Context, cmds []redis.Cmder) error {
		hasCalledNext.Store(true)
		return next(ctx, cmds)
	})
	if wrapped == nil {
		return next
	}
	return func(ctx context.Context, cmds []redis.Cmder) error {
		defer func() {
			if !hasCalledNext.Load() {
				_ = next(ctx, cmds)
			}
		}()
		return wrapped(ctx, cmds)
	}
}

// newScript returns the sample command. It has a result, because a hook may rely on that after a success.
func newScript(key string) redis.Cmder {
	cmd := redis.NewCmd(context.Background(), "eval", "return 1", 1, key)
	cmd.SetVal(int64(1))
	return cmd
}

// keyOfScript returns the key of a command from newScript, and fallback for a command that a hook has added.
func keyOfScript(cmd redis.Cmder, fallback string) string {
	if words := cmd.Args(); cmd.Name() == "eval" && len(words) == 4 {
		return fmt.Sprint(words[3])
	}
	return fallback
}

// catchPanic runs hooks, and returns their panic. It ignores their error, which may be temporary, as from a circuit breaker.
func catchPanic(timeout time.Duration, runHooks func(context.Context) error) (panicked error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	defer func() {
		if value := recover(); value != nil {
			panicked = fmt.Errorf("a hook panicked when called without a request context (%v)", value)
		}
	}()
	_ = runHooks(ctx)
	return nil
}
