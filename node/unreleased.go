package node

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/goredis"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// No release has the names in this file. They forward to internal packages until their callers import those.

const (
	EvictionsKey = keyspace.Evictions
	MaxFree      = protocol.MaxFreeSlotsListed
	StemLength   = protocol.StemLength
	SuffixLength = protocol.SuffixLength
)

func Stem(value string) string                { return protocol.Stem(value) }
func SetWaiter(value string, size int) string { return protocol.WithSetSize(value, size) }
func SetSize(value string) int                { return protocol.SetSize(value) }

func Unwrap(client redis.UniversalClient) redis.UniversalClient { return goredis.Unwrap(client) }
