package goredis

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// PasswordHook applies [nodeerror.WithoutPassword] for those who get a client's errors without nodeerror.Explain: the
// application's hooks, the log of go-redis, and callers that use no node.
type PasswordHook struct{ userclient.NoHook }

// ProcessHook implements redis.Hook. A login is a single command, also if a pipeline causes it.
func (PasswordHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return nodeerror.WithoutPassword(next(ctx, cmd))
	}
}
