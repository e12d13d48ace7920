package userclient

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// SampleKey is the key by which hooks are asked how they change keys.
const SampleKey = "sample-key"

// Probe is the result of passing a sample command through a client's hooks. No server receives the command.
type Probe struct {
	// Key is what the hooks have made of SampleKey. It is empty if a hook, such as an open circuit breaker, has stopped
	// the command.
	Key string
	// Panic is non-nil if a hook has panicked.
	Panic error
}

// ProbeCommand probes the hooks for single commands.
func ProbeCommand(client redis.UniversalClient, timeout time.Duration) Probe {
	return probeSingle(client, timeout, newScript(SampleKey))
}

// PanicOnSetup returns the panic of a hook for HELLO, with which go-redis sets up each connection.
func PanicOnSetup(client redis.UniversalClient, timeout time.Duration) error {
	return probeSingle(client, timeout, redis.NewMapStringInterfaceCmd(context.Background(), "hello", 2)).Panic
}

// PanicOnDiscovery returns the panic of a hook for CLUSTER SLOTS.
func PanicOnDiscovery(client redis.UniversalClient, timeout time.Duration) error {
	return probeSingle(client, timeout, redis.NewClusterSlotsCmd(context.Background(), "cluster", "slots")).Panic
}

func probeSingle(client redis.UniversalClient, timeout time.Duration, sample redis.Cmder) Probe {
	var key string
	run := func(_ context.Context, cmd redis.Cmder) error {
		key = keyOfScript(cmd, key)
		return nil
	}
	for _, hook := range slices.Backward(Hooks(client)) {
		if wrapped := hook.ProcessHook(run); wrapped != nil {
			run = wrapped
		}
	}
	panicked := catchPanic(timeout, func(ctx context.Context) error { return run(ctx, sample) })
	return Probe{Key: key, Panic: panicked}
}

// ProbePipeline probes the hooks for pipelines.
func ProbePipeline(client redis.UniversalClient, timeout time.Duration) Probe {
	return probePipelined(client, timeout, SampleKey)
}

// PanicOnKey returns the panic of a hook for a single script with this key.
func PanicOnKey(client redis.UniversalClient, timeout time.Duration, key string) error {
	return probeSingle(client, timeout, newScript(key)).Panic
}

// PanicOnPipelinedKey returns the panic of a hook for a pipeline that has a script with this key.
func PanicOnPipelinedKey(client redis.UniversalClient, timeout time.Duration, key string) error {
	return probePipelined(client, timeout, key).Panic
}

func probePipelined(client redis.UniversalClient, timeout time.Duration, sampleKey string) Probe {
	sample := newScript(sampleKey)
	var key string
	run := func(_ context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			key = keyOfScript(cmd, key)
		}
		return nil
	}
	for _, hook := range slices.Backward(Hooks(client)) {
		if wrapped := hook.ProcessPipelineHook(run); wrapped != nil {
			run = wrapped
		}
	}
	panicked := catchPanic(timeout, func(ctx context.Context) error { return run(ctx, []redis.Cmder{sample}) })
	return Probe{Key: key, Panic: panicked}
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
