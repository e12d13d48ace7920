package redlock

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
)

// ClusterOptions configures how [NewCluster] uses a Redis Cluster. The zero value is suitable for most clusters.
type ClusterOptions struct {
	// Voters is the number of hash slots used as nodes. It defaults to 3 and must be the same for all clients. With 5
	// voters, a cluster of five or more masters tolerates two master failures. A cluster with fewer than three masters
	// requires a value of 1, in which case a failover can allow two clients to hold the same lock. The maximum is 100.
	Voters int
	// ClusterNodeTimeout is the servers' cluster-node-timeout setting, which affects the length of a quarantine. If it
	// is 0, the setting is read with CONFIG GET, which most managed services disable. A value that is too low is
	// unsafe. A value that is too high normally only prolongs quarantines. If the client sets ClusterSlots, the value
	// must be exact, because a higher value can cause the Locker to accept a former master that has resumed after a
	// pause.
	ClusterNodeTimeout time.Duration
}

// NewCluster creates a Locker that uses a fixed set of Redis Cluster hash slots, called voters, as its nodes. The
// voters are on different masters if the cluster's slots are evenly distributed. All lock types, the restart guard and
// fencing tokens are supported. The guarantees on a cluster have [additional requirements].
//
// After a restart, failover or slot migration, the affected voter is quarantined for the MaxTTL (10 s by default) while
// the other voters continue to grant locks. As part of this process, the Locker checks whether any other server in the
// cluster still claims the slot.
//
// If this check cannot rule out a second master, the voter first waits for the previous master to stop accepting
// writes, and may refuse renewals. This additional delay is 1.5 times cluster-node-timeout plus 2 s, or 24.5 s by
// default. It applies, for example, when a server is unreachable, when all clients set ClusterSlots, and on versions
// before Redis 7.
//
// The Locker opens its own connections using the addresses, TLS configuration, credentials, Dialer, OnConnect,
// NewClient and ClusterSlots from the client's options. It neither uses nor closes the client itself, so hooks added to
// the client or through OnNewNode do not run. Hooks added in the NewClient option do run, so add any DialHook there.
// NewCluster returns [ErrConfig] if the client's hooks add a key prefix that is missing from [WithNamespace].
//
// Voters store locks under their own keys, so there is no mutual exclusion with redsync, redislock, or a Locker created
// by passing the same client to [New]. Read the [migration guide] before migrating a running application.
//
// With [WithBestEffort], voters are not used. The cluster is treated as a single node as in New, the lock name is used
// as the key, and requests are sent through the client.
//
// NewCluster returns the same errors as New. It also returns [ErrConfig] if the client has more than 5,000 Addrs, if the
// hash slots are spread over too few masters, or if cluster-node-timeout cannot be read from the cluster.
//
// [additional requirements]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#redis-cluster
// [migration guide]: https://github.com/quorumlock/redlock/blob/main/docs/migration.md#migrating-on-redis-cluster
func NewCluster(client *redis.ClusterClient, clusterOptions ClusterOptions, opts ...Option) (*Locker, error) {
	s, faults := resolveOptions(opts)
	if s.BestEffort {
		return newOnWholeCluster(client, clusterOptions, s, faults)
	}
	return newWithVoters(client, clusterOptions, s, faults)
}

// newOnWholeCluster makes a best-effort Locker whose only node is a cluster. faults are those of the options.
func newOnWholeCluster(client redis.UniversalClient, clusterOptions ClusterOptions, s settings.Locker, faults []error) (*Locker, error) {
	faults = append(faults, checkClusterClient(userclient.Unwrap(client).(*redis.ClusterClient))...)
	if clusterOptions.Voters != 0 || s.Group.Count > 1 {
		faults = append(faults, errors.New("best-effort mode treats a cluster as a single node and uses lock names as keys: "+
			"do not set Voters or use groups"))
	}
	if err := errs.Config(append(faults, s.CheckNodeNames(1)...)); err != nil {
		return nil, err
	}
	review := clientReview{settings: &s}
	if err := review.checkNode(client); err != nil {
		return nil, errs.Config([]error{err})
	}
	l, err := newLocker(s, 1, func(_ int, options nodeapi.Options) nodeapi.Node {
		return redisnode.New(client, options)
	})
	return review.logWarnings(l, err)
}

// newWithVoters makes a Locker whose nodes are hash slots. faults are those of the options.
func newWithVoters(client *redis.ClusterClient, clusterOptions ClusterOptions, s settings.Locker, faults []error) (*Locker, error) {
	faults = append(faults, checkClusterClient(client)...)
	voters, err := cluster.Voters(clusterOptions.Voters, s.Group.Index, s.Group.Count, clusterOptions.ClusterNodeTimeout)
	if err != nil {
		faults = append(faults, err)
	} else {
		faults = append(faults, s.CheckNodeNames(len(voters))...)
	}
	faults = append(faults, checkNamespaceOfCluster(&s)...)
	if err := errs.Config(faults); err != nil {
		return nil, err
	}
	review := clientReview{settings: &s, hasVoters: true}
	if err := review.checkBypassed(client); err != nil {
		return nil, errs.Config([]error{err})
	}
	servers := cluster.FromOptions(client.Options(), s.NodeTimeout, s.SkipsHooks)
	l, err := newLockerWithOwnClients(s, len(voters), func(i int, options nodeapi.Options) (nodeapi.Node, io.Closer) {
		slotClient, slot := servers.NewVoter(voters[i])
		return redisnode.InSlot(slotClient.Client, slot, options), slotClient
	})
	return review.logWarnings(l, err)
}

// checkClusterClient refuses a client that cannot reach any server, or has too many seeds.
func checkClusterClient(client *redis.ClusterClient) []error {
	switch {
	case client == nil:
		return []error{errNilClient}
	case len(client.Options().Addrs) == 0 && client.Options().ClusterSlots == nil:
		return []error{errors.New("the client has no Addrs: specify the host:port of at least one cluster server")}
	}
	if err := limits.CheckCount("Addrs in the client", len(client.Options().Addrs), limits.Hosts); err != nil {
		return []error{err}
	}
	return nil
}

// checkNamespaceOfCluster refuses a namespace that would decide the hash slot of the keys, instead of each node's tag.
func checkNamespaceOfCluster(s *settings.Locker) []error {
	if !strings.Contains(string(s.Keys.Namespace), "{") {
		return nil
	}
	return []error{fmt.Errorf(
		`the namespace %s contains "{", which would map all nodes to the same hash slot: remove the braces`,
		excerpt.Quote(string(s.Keys.Namespace)))}
}
