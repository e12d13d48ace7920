package sim

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// commandHook is a redis.Hook that calls the function with the arguments of each command before the command is sent.
type commandHook func(words []any)

func (commandHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (hook commandHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		hook(command.Args())
		return next(ctx, command)
	}
}

func (hook commandHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		for _, command := range commands {
			hook(command.Args())
		}
		return next(ctx, commands)
	}
}
