package userclient

import (
	"context"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"
)

// SampleKey is the key by which hooks are asked how they change keys.
const SampleKey = "sample-key"

// KeyOfCommand returns what the hooks make of the SampleKey in a single command. No server gets that command.
func KeyOfCommand(ctx context.Context, hooks []redis.Hook) string {
	key := SampleKey
	run := func(_ context.Context, cmd redis.Cmder) error {
		key = keyOfScript(cmd, key)
		return nil
	}
	for _, hook := range slices.Backward(hooks) {
		if wrapped := hook.ProcessHook(run); wrapped != nil {
			run = wrapped
		}
	}
	ignoreFailure(func() error { return run(ctx, newScript(ctx, key)) })
	return key
}

// KeyInPipeline is [KeyOfCommand] for a command in a pipeline.
func KeyInPipeline(ctx context.Context, hooks []redis.Hook) string {
	key := SampleKey
	run := func(_ context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			key = keyOfScript(cmd, key)
		}
		return nil
	}
	for _, hook := range slices.Backward(hooks) {
		if wrapped := hook.ProcessPipelineHook(run); wrapped != nil {
			run = wrapped
		}
	}
	ignoreFailure(func() error { return run(ctx, []redis.Cmder{newScript(ctx, key)}) })
	return key
}

func newScript(ctx context.Context, key string) redis.Cmder {
	return redis.NewCmd(ctx, "eval", "return 1", 1, key)
}

// keyOfScript returns the key of a command from newScript, and fallback for a command that a hook has added.
func keyOfScript(cmd redis.Cmder, fallback string) string {
	if words := cmd.Args(); cmd.Name() == "eval" && len(words) == 4 {
		return fmt.Sprint(words[3])
	}
	return fallback
}

// ignoreFailure runs hooks that may rely on the values in a request's context, and so may fail or panic without them.
func ignoreFailure(runHooks func() error) {
	defer func() { _ = recover() }()
	_ = runHooks()
}
