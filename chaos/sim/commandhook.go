package sim

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// commandHook is a redis.Hook that calls the function with the arguments of each command before the command is sent.
type commandHook func(words []any)

func (commandHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (note commandHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		note(command.Args())
		return next(ctx, command)
	}
}

func (note commandHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		for _, command := range commands {
			note(command.Args())
		}
		return next(ctx, commands)
	}
}
