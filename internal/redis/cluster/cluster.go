// Package cluster creates go-redis clients that follow one hash slot of a Redis Cluster (R18).
//
// Each client is a plain *redis.Client whose dialer asks the cluster which master owns the slot (locator.go), and
// connects to that master. The client does not follow redirects: after MOVED, the transport closes the connection and
// reconnects. The cluster's answer may be stale, but no vote depends on it, because each connection's handshake checks
// the server that it has reached. That check and a roll call (see package servercheck) may query other servers directly
// (members.go). The clients for those lookups and queries are reused (clients.go).
//
// A redis.ClusterClient is unsuitable. It follows ASK, which would spread one node over two servers, and it retries
// commands on other connections, where an acquire and its release could be reordered.
package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// DefaultVoters is the number of hash slots that form a fleet, unless the user chooses another.
const DefaultVoters = 3

// Cluster says how to reach the servers of one Redis Cluster.
type Cluster struct {
	// Seeds has the host and port of at least one server. It may be empty if ReadSlots is set.
	Seeds []string
	// NewClient makes a client for one server, with the login and TLS of the cluster.
	NewClient func(addr string) *redis.Client
	// ReadSlots, if set, is called instead of asking a server for CLUSTER SLOTS.
	ReadSlots func(context.Context) ([]redis.ClusterSlot, error)
	// Timeout is the node timeout.
	Timeout time.Duration
}

// FromOptions returns the Cluster that a redis.ClusterClient with these options talks to. skipsHooks leaves out the
// hooks that the option NewClient adds.
func FromOptions(options *redis.ClusterOptions, timeout time.Duration, skipsHooks bool) Cluster {
	newClient := func(addr string) *redis.Client {
		client := options.NewClient(serverOptions(options, addr))
		stopIdleDials(client)
		if skipsHooks {
			userclient.RemoveHooks(client)
		}
		moveDialHooksIntoDialer(client)
		return client
	}
	return Cluster{Seeds: options.Addrs, NewClient: newClient, ReadSlots: options.ClusterSlots, Timeout: timeout}
}

// stopIdleDials replaces a client to which the application's factory has given MinIdleConns. Its pool reads the options
// on other goroutines, so this package could not change them. The client keeps its address in memory, because its hooks
// may use it.
func stopIdleDials(client *redis.Client) {
	options := *client.Options()
	if options.MinIdleConns == 0 && neweroptions.PipelineMinIdleConns(&options) <= 0 {
		return
	}
	hooks := userclient.Hooks(client)
	_ = client.Close()
	options.MinIdleConns = 0
	options.PushNotificationProcessor = nil
	neweroptions.ClearPipelineMinIdleConns(&options)
	// The copy shares its hooks and its pool with the original, because a Client refers to both through a pointer.
	*client = *redis.NewClient(&options)
	// NewClient has taken the stored forms of these options for other settings.
	stored := client.Options()
	stored.MaxRetries = options.MaxRetries
	stored.ReadTimeout = options.ReadTimeout
	stored.WriteTimeout = options.WriteTimeout
	for _, hook := range hooks {
		client.AddHook(hook)
	}
}

// serverOptions returns the options for one server: those that say how to connect and log in.
func serverOptions(cluster *redis.ClusterOptions, addr string) *redis.Options {
	options := &redis.Options{
		Addr:        addr,
		Dialer:      cluster.Dialer,
		TLSConfig:   cluster.TLSConfig,
		OnConnect:   cluster.OnConnect,
		ClientName:  cluster.ClientName,
		DialTimeout: cluster.DialTimeout,

		Username:                     cluster.Username,
		Password:                     cluster.Password,
		CredentialsProvider:          cluster.CredentialsProvider,
		CredentialsProviderContext:   cluster.CredentialsProviderContext,
		StreamingCredentialsProvider: cluster.StreamingCredentialsProvider,

		// If a server does not answer, the locator asks another.
		MaxRetries:            -1,
		DialerRetries:         1,
		ContextTimeoutEnabled: true,

		// These features need rights that the user may lack.
		Protocol:                 2,
		DisableIdentity:          true,
		MaintNotificationsConfig: neweroptions.NoMaintNotifications(),
	}
	const noDeadlines = -2
	if cluster.ReadTimeout == noDeadlines || cluster.WriteTimeout == noDeadlines {
		options.ReadTimeout = noDeadlines
		options.WriteTimeout = noDeadlines
	}
	neweroptions.InheritFromCluster(options, cluster)
	return options
}

// Voters returns the nodes of one group of a cluster. voters is 0 for the default. The error is for numbers that
// are out of range.
func Voters(voters, group, groups int, clusterNodeTimeout time.Duration) ([]driver.HashSlot, error) {
	voters = cmp.Or(voters, DefaultVoters)
	switch {
	case voters < 0 || voters > limits.Voters:
		return nil, fmt.Errorf("%d voters: must be between 1 and %d (typically 3 or 5)", voters, limits.Voters)
	case voters*groups > limits.Voters:
		return nil, fmt.Errorf("%d groups of %d voters: a cluster supports at most %d voters in total",
			groups, voters, limits.Voters)
	case clusterNodeTimeout < 0:
		return nil, fmt.Errorf("cluster-node-timeout %v: must be positive", clusterNodeTimeout)
	}
	var slots []driver.HashSlot
	for _, number := range keyspace.VoterSlots(voters, group, groups) {
		slots = append(slots, driver.HashSlot{Number: number, ClusterNodeTimeout: clusterNodeTimeout, HasSiblings: voters > 1})
	}
	return slots, nil
}

// NodeName returns the name of a hash slot in errors, such as "host:6379/slot-5397".
func NodeName(seed string, hashSlot int) string { return fmt.Sprintf("%s/slot-%d", seed, hashSlot) }

// NewSlotClient returns a client whose connections lead to the master of a hash slot. The caller must close it.
// It creates further clients for each lookup, so a Locker uses [Cluster.NewVoter] instead.
func (c Cluster) NewSlotClient(hashSlot int) *redis.Client {
	l := &locator{cluster: c, hashSlot: hashSlot}
	return l.newSlotClient()
}

// NewVoter is [Cluster.NewSlotClient] for the node of a Locker. It also returns the hash slot with its Members.
func (c Cluster) NewVoter(slot driver.HashSlot) (*Client, *driver.HashSlot) {
	l := &locator{cluster: c, hashSlot: slot.Number}
	// An application that lists the hash slots itself may have no use for the addresses that the servers announce.
	if c.ReadSlots == nil {
		slot.Members = l
	}
	return l.reusingClients(l.newSlotClient()), &slot
}

// newSlotClient returns a client that dials the master which the locator finds.
func (l *locator) newSlotClient() *redis.Client {
	seed := "cluster:6379" // The application's factory may expect a port.
	if len(l.cluster.Seeds) > 0 {
		seed = l.cluster.Seeds[0]
	}
	// This client never dials the seed. It has the login and the hooks that all servers get.
	client := l.cluster.NewClient(seed)
	client.Options().Addr = NodeName(seed, l.hashSlot)
	client.Options().Dialer = driver.WithoutDialErrors(func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := l.dialMaster(ctx)
		if err != nil && !nodeerror.ServerReplied(err) {
			// go-redis unwraps the error of a dial once, which would drop its advice. So it is wrapped once more.
			return nil, fmt.Errorf("%w", err)
		}
		return conn, err
	})
	programOnConnect := client.Options().OnConnect
	client.Options().OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		if programOnConnect != nil {
			if err := programOnConnect(ctx, conn); err != nil {
				return err
			}
		}
		return l.checkSameCluster(ctx, conn)
	}
	return client
}

// MasterOf asks the cluster for the host and port of the master that has a hash slot.
func (c Cluster) MasterOf(ctx context.Context, hashSlot int) (addr string, err error) {
	l := &locator{cluster: c, hashSlot: hashSlot}
	return l.findMaster(ctx)
}
