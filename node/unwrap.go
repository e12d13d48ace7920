package node

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/goredis"
)

// Unwrap returns the go-redis client that carries the commands of client. It looks through a
// redis.AutoPipeliner and through the program's own structs, at any depth. Of a struct it
// takes the embedded client, or else the only field that holds one. A client that it cannot
// look into is returned itself.
func Unwrap(client redis.UniversalClient) redis.UniversalClient { return goredis.Unwrap(client) }
