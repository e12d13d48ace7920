package node

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// Unwrap returns the go-redis client inside a wrapper. A wrapper is a redis.AutoPipeliner or one of the
// program's own structs, nested to any depth. From a struct, Unwrap takes the embedded client, or else the
// only field that holds a client. If it cannot look into client, it returns client itself.
func Unwrap(client redis.UniversalClient) redis.UniversalClient { return userclient.Unwrap(client) }
