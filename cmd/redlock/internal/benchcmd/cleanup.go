package benchcmd

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/keyspace"
)

// deleteKeys deletes the keys of closed fleets from the nodes, and returns the error of each node.
func deleteKeys(nodes []connect.Node, fleets []*privateFleet, timeout time.Duration) []error {
	ctx := context.Background() // The context of the run may have been cancelled.
	return connect.Ask(nodes, timeout, func(n connect.Node, client redis.UniversalClient) error {
		pipe := client.Pipeline()
		for _, fleet := range fleets {
			// Each key gets its own command, because a proxy or a cluster may spread the keys over several servers.
			for _, key := range fleet.keysOn(n) {
				pipe.Del(ctx, key)
			}
		}
		_, err := pipe.Exec(ctx)
		if redis.HasErrorPrefix(err, "NOPERM") {
			return nil // The run cannot have written a key that the user may not access. The other commands were executed.
		}
		return err
	})
}

// keysOn returns every key that the fleet may have written to a node. Finding them with SCAN would read the user's
// whole database, and would not work through a proxy.
func (f *privateFleet) keysOn(n connect.Node) []string {
	if !f.contains(n) {
		return nil
	}
	space := f.spaceOn(n)
	var keys []string
	// With best effort the namespace is the user's, so any records in it belong to other clients.
	if f.keys.Namespace != n.Space.Namespace {
		for _, key := range keyspace.NodeKeys() {
			keys = append(keys, space.Qualify(key))
		}
	}
	for _, name := range allLockNames() {
		key := f.lockKey(n, name)
		keys = append(keys, key, space.Qualify(keyspace.Queue(key)))
	}
	return keys
}
