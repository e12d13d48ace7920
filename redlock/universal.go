package redlock

import (
	"io"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/node"
)

// NewUniversal makes a Locker from the one go-redis client that a program has, whatever its kind:
//
//   - A redis.Client is one node, as in [New], also if it follows Sentinel.
//   - A ClusterClient gives cluster voters, as in [NewCluster] with the zero [ClusterOptions]. With
//     [WithBestEffort] it is one node, and the key of a lock is its name.
//   - The ClusterClient of redis.NewFailoverClusterClient is one master behind Sentinel. redis.NewUniversalClient
//     returns one for a MasterName with RouteByLatency, RouteRandomly or IsClusterMode. The Locker makes its own
//     connections, on which the client's hooks do not run. If they add a key prefix, pass it to [WithNamespace]:
//     otherwise NewUniversal logs a warning, or returns [ErrConfig] with [WithoutHooks].
//     With WithBestEffort it sends through the client, and has
//     the limits of best effort on a cluster: no List, and sets only of names with a common {tag}.
//   - A Ring or a MultiDBClient needs WithBestEffort.
//
// A struct of yours around a client counts as the client in it: see [node.Unwrap].
//
// Cluster voters have keys of their own, so they do not exclude redsync, redislock or a Locker with
// WithBestEffort. To move a running program to them, follow docs/migration.md.
//
// The caller keeps ownership of the client, and closes it after the Locker. NewUniversal returns the errors of New
// and NewCluster.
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
	if err := review.checkBehindSentinel(client); err != nil {
		return nil, errs.Config([]error{err})
	}
	l, err := newLockerWithOwnClients(s, 1, func(_ int, options node.Options) (*node.Redis, io.Closer) {
		master := cluster.FromOptions(client.Options(), s.NodeTimeout, s.SkipsHooks).NewFailoverClient()
		return node.New(master, options), master
	})
	return review.logWarnings(l, err)
}
