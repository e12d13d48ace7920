package redlocktest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlocktest/internal/cluster"
)

// Cluster is a Redis Cluster of real redis-server processes. Its methods may be called from several goroutines.
type Cluster struct {
	servers []*ClusterServer
	admin   *cluster.Admin
	// password is the argument of --requirepass, or "".
	password string

	// mu guards clients and closed.
	mu sync.Mutex
	// clients holds the clients that Client has returned, so that Close can close them.
	clients []*redis.ClusterClient
	closed  bool
}

// ClusterReplicas gives each master of a cluster n replicas. The default is 0.
func ClusterReplicas(n int) Option { return func(c *config) { c.replicas = n } }

// ClusterNodeTimeout sets cluster-node-timeout: how long a server may be silent before the others take it for
// failed. The default is 2 s.
func ClusterNodeTimeout(d time.Duration) Option { return func(c *config) { c.nodeTimeout = d } }

// NewCluster starts a cluster with the given number of masters, and closes it when the test ends. It calls
// [RequireServer] first, and ends the test with t.Fatal if the cluster does not start.
//
// The hash slots are split evenly and in order, as redis-cli --cluster create does. NewCluster returns when the cluster
// is healthy (see [Cluster.AwaitHealthy]).
//
// It takes the options ClusterReplicas, ClusterNodeTimeout, Persist, Proxied, Tapped and Args. Unless Args says
// otherwise, cluster-require-full-coverage is no, and a replica may take over however old its data are. Replicas
// log in as ACL users of their own, so --requirepass needs no --masterauth. Args must leave the commands ACL,
// CLIENT, CLUSTER and INFO to the default user.
func NewCluster(t testing.TB, masters int, opts ...Option) *Cluster {
	t.Helper()
	RequireServer(t)
	c, err := StartCluster(masters, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// StartCluster is like NewCluster, for use without a test: the caller must close the cluster. After an error
// nothing is left running.
func StartCluster(masters int, opts ...Option) (*Cluster, error) {
	cfg := &config{nodeCount: masters, processes: true, nodeTimeout: 2 * time.Second, clockRates: map[int]float64{}}
	for _, option := range opts {
		option(cfg)
	}
	layout := cluster.Layout{Masters: masters, Replicas: cfg.replicas, NodeTimeout: cfg.nodeTimeout}
	if err := errors.Join(cfg.validate(), layout.Validate(cfg.serverArgs)); err != nil {
		return nil, err
	}
	if cfg.faketime {
		return nil, errors.New("redlocktest: Faketime and ClockRate are not supported for a cluster")
	}
	c := &Cluster{admin: cluster.NewAdmin(layout), password: cfg.password()}
	if err := c.start(cfg, layout.Size()); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// start starts the servers, and makes a cluster of them.
func (c *Cluster) start(cfg *config, size int) error {
	for index := range size {
		server := &ClusterServer{}
		node, err := startNode(func(n *Node) error { return server.configure(n, c.admin, cfg, index) })
		if err != nil {
			return err
		}
		server.Node = node
		c.servers = append(c.servers, server)
		if err := c.admin.Add(server.member); err != nil {
			return err
		}
	}
	return c.admin.Form()
}

// URL returns redis+cluster://host:port?addr=…, with all servers as seeds. It always has a query, so that options
// such as "&voters=5" can be appended. It contains no password.
func (c *Cluster) URL() string {
	addrs := c.Options().Addrs
	moreSeeds := addrs[min(1, len(addrs)-1):] // A single server is named twice, so that there is a query.
	return fmt.Sprintf("redis+cluster://%s?addr=%s", addrs[0], strings.Join(moreSeeds, "&addr="))
}

// Options returns new options from which the caller can build a client: all servers as seeds, the password of
// --requirepass, and go-redis's defaults for the rest.
func (c *Cluster) Options() *redis.ClusterOptions {
	options := &redis.ClusterOptions{Password: c.password}
	for _, server := range c.servers {
		options.Addrs = append(options.Addrs, server.Addr())
	}
	return options
}

// Client returns a new client with [Cluster.Options]. It is closed with the cluster, and closing it earlier does
// no harm.
func (c *Cluster) Client() *redis.ClusterClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	client := redis.NewClusterClient(c.Options())
	c.clients = append(c.clients, client)
	if c.closed {
		_ = client.Close()
	}
	return client
}

// Servers returns all servers, in a new slice and always in the same order: first those that began as masters, by
// their hash slots, then the first replica of each, then the second, and so on.
func (c *Cluster) Servers() []*ClusterServer { return append([]*ClusterServer(nil), c.servers...) }

// MasterOf returns the master of a hash slot, in the view of most of the servers that are neither down nor paused. A
// master that is down stays the master until a replica has taken over. MasterOf returns nil if no server answers.
func (c *Cluster) MasterOf(slot int) *ClusterServer {
	master := c.admin.MasterOf(slot)
	if master == nil {
		return nil
	}
	return c.servers[master.Index]
}

// ReplicasOf returns the replicas of a master, in the same view as MasterOf, including those that are down.
func (c *Cluster) ReplicasOf(master *ClusterServer) []*ClusterServer {
	var replicas []*ClusterServer
	for _, replica := range c.admin.ReplicasOf(master.member) {
		replicas = append(replicas, c.servers[replica.Index])
	}
	return replicas
}

// AwaitHealthy waits until the servers that are neither down, paused nor cut off from the bus agree on all hash slots
// and roles, suspect none among them and report cluster_state:ok, and until each hash slot has a master among them, with
// its replicas in sync. These then have the master's writes from before the call. After a minute plus four node
// timeouts it returns an error that says what is missing.
func (c *Cluster) AwaitHealthy() error { return c.admin.AwaitHealthy() }

// Close closes the clients, ends every server, and removes temporary files. A second call does nothing.
func (c *Cluster) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	for _, client := range c.clients {
		_ = client.Close()
	}
	for _, server := range c.servers {
		server.close()
	}
}
