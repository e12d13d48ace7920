package goredis

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// PasswordHook applies [nodeerror.WithoutPassword] for those who get a client's errors without nodeerror.Explain: the
// application's hooks, the log of go-redis, and callers that use no node.
type PasswordHook struct{}

// DialHook implements redis.Hook.
func (PasswordHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessPipelineHook implements redis.Hook. A login is a single command, also if a pipeline causes it.
func (PasswordHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// ProcessHook implements redis.Hook.
func (PasswordHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return nodeerror.WithoutPassword(next(ctx, cmd))
	}
}
