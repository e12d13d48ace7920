package driver

import "context"

// Sharded is a Client that may spread keys over servers, and knows which server has a key.
type Sharded interface {
	// NewShardMap returns nil if the client does not spread keys.
	NewShardMap() ShardMap
}

// ShardMap tells the shards of a [Sharded] client apart. It only chooses the queue of a request. The client library still
// routes each command, so an outdated answer does no harm.
type ShardMap interface {
	// Load waits until the shards are known, until an attempt to find them has failed, or until ctx ends.
	Load(ctx context.Context)
	// AddrOf returns the address of the master that has a key, or "" if none is known. It does not block.
	AddrOf(key string) string
	// NewClient returns another Client for all keys, whose pipelines do not wait for those of the others.
	NewClient() Client
}

// Duplicator is a Client that can make another like itself, whose pipelines do not wait for its own.
type Duplicator interface {
	// Duplicate returns a Client that must be closed by itself. It omits HELLO if this one does.
	Duplicate() Client
}
