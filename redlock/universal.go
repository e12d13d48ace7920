package redlock

import (
	"io"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
)

// NewUniversal creates a Locker from a single go-redis client of any type. The caller retains ownership of the client
// and should close it after closing the Locker.
//
// The client's type determines how it is used:
//
//   - A redis.Client, including a Sentinel failover client, is used as a single node, as in [New].
//   - A ClusterClient provides several hash slots (voters) as nodes, as in [NewCluster] with default [ClusterOptions].
//     With [WithBestEffort], the cluster is treated as a single node and the lock name is used as the key.
//   - A ClusterClient created by redis.NewFailoverClusterClient is treated as a single Sentinel-managed master, as
//     described below.
//   - A Ring or MultiDBClient requires WithBestEffort.
//   - A custom struct that wraps a client is treated as the underlying client; see [node.Unwrap].
//
// Cluster voters store locks under their own keys, so there is no mutual exclusion with redsync, redislock or a Locker
// in best-effort mode. Read the [migration guide] before migrating a running application.
//
// redis.NewUniversalClient returns a failover cluster client when MasterName is combined with RouteByLatency,
// RouteRandomly or IsClusterMode. For this type of client, the Locker opens its own connections and does not run the
// client's hooks. If the hooks add a key prefix, pass the prefix to [WithNamespace]. Otherwise NewUniversal returns
// [ErrConfig]. With WithBestEffort, requests are sent through the client, and the restrictions of best-effort mode on a
// cluster apply: List is not supported, and all names in a multi-lock must share a hash tag ({tag}).
//
// NewUniversal returns the same errors as New and NewCluster.
//
// [migration guide]: https://github.com/quorumlock/redlock/blob/main/docs/migration.md#migrating-on-redis-cluster
func NewUniversal(client redis.UniversalClient, opts ...Option) (*Locker, error) {
	inner, isCluster := userclient.Unwrap(client).(*redis.ClusterClient)
	if !isCluster || inner == nil {
		return New([]redis.UniversalClient{client}, opts...)
	}
	s, faults := resolveOptions(opts)
	isBehindSentinel := cluster.FollowsSentinel(inner.Options())
	switch {
	case isBehindSentinel && s.BestEffort:
		// Only the client hears of a failover. Without the guard, the old master would grant locks until it is demoted.
		return New([]redis.UniversalClient{client}, opts...)
	case isBehindSentinel:
		return newBehindSentinel(inner, s, faults)
	case s.BestEffort:
		return newOnWholeCluster(client, ClusterOptions{}, s, faults)
	}
	return newWithVoters(inner, ClusterOptions{}, s, faults)
}

// newBehindSentinel makes a Locker whose only node is the master that the Sentinels of client name. faults are those of
// the options.
func newBehindSentinel(client *redis.ClusterClient, s settings.Locker, faults []error) (*Locker, error) {
	if err := errs.Config(append(faults, s.CheckNodeNames(1)...)); err != nil {
		return nil, err
	}
	review := clientReview{settings: &s}
	if err := review.checkBypassed(client); err != nil {
		return nil, errs.Config([]error{err})
	}
	l, err := newLockerWithOwnClients(s, 1, func(_ int, options nodeapi.Options) (nodeapi.Node, io.Closer) {
		master := cluster.FromOptions(client.Options(), s.NodeTimeout, s.SkipsHooks).NewFailoverClient()
		return redisnode.New(master.Client, options), master
	})
	return review.logWarnings(l, err)
}
