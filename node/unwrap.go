package node

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// Unwrap returns the go-redis client inside a wrapper, which may be a redis.AutoPipeliner or an application-defined
// struct, nested to any depth. For a struct, Unwrap uses the embedded client or, if there is none, the only field that
// contains a client. If client cannot be unwrapped, it is returned unchanged.
func Unwrap(client redis.UniversalClient) redis.UniversalClient { return userclient.Unwrap(client) }
