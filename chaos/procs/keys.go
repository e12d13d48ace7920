package procs

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/stage"
)

// sizeCommands has the command that measures each type of key.
var sizeCommands = map[string]string{"string": "STRLEN", "list": "LLEN", "hash": "HLEN", "set": "SCARD", "zset": "ZCARD", "stream": "XLEN"}

// Keys describes the keys that match a pattern. The result is indexed by the name of the key together with its node.
func (nodes Clients) Keys(ctx context.Context, pattern string) (map[string]stage.Key, error) {
	keys := make(map[string]stage.Key)
	for i, n := range nodes {
		scan := n.Scan(ctx, 0, pattern, 1000).Iterator()
		for scan.Next(ctx) {
			key, exists, err := describeKey(ctx, n, scan.Val())
			if err != nil {
				return nil, err
			}
			if exists {
				keys[keyOnNode(scan.Val(), i)] = key
			}
		}
		if err := scan.Err(); err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// describeKey reads the TTL and the size of a key, which may have been deleted since it was listed.
func describeKey(ctx context.Context, node redis.UniversalClient, name string) (key stage.Key, exists bool, err error) {
	const noExpiry, missing = -1, -2
	ttl, err := node.PTTL(ctx, name).Result()
	if err != nil || ttl != noExpiry {
		return stage.Key{Expires: true}, ttl != missing, err
	}
	kind, err := node.Type(ctx, name).Result()
	if command, ok := sizeCommands[kind]; ok {
		key.Size, err = node.Do(ctx, command, name).Int64()
	}
	return key, kind != "none", err
}

// keyOnNode names a key on the node with the given index.
func keyOnNode(key string, index int) string { return fmt.Sprintf("%s on node %d", key, index+1) }
