package cluster

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

const (
	// idleClientsPerMember allows for a lookup or a dial that overlaps another one to the same server.
	idleClientsPerMember = 2
	// spareIdleClients allows for the seeds, for servers that CLUSTER SLOTS omits, and for dials that hang.
	spareIdleClients = 16
)

// Client is a client whose connections follow a master. It also owns the clients with which it finds and dials that
// master, which the Close of the embedded client would leave open.
type Client struct {
	*redis.Client
	servers *clientCache
}

// reusingClients returns client with a Close that allows the locator to keep its clients until then.
func (l *locator) reusingClients(client *redis.Client) *Client {
	l.clients.open()
	return &Client{Client: client, servers: &l.clients}
}

// Close closes the client and those that it owns.
func (c *Client) Close() error {
	c.servers.close()
	return c.Client.Close()
}

// destination says which server a client reaches, and how.
type destination struct {
	addr string
	// omitsLogin is true for a server that must not receive the credentials of the cluster.
	omitsLogin bool
}

// clientCache keeps the clients of single servers for later use. go-redis gives each client a label of its own in its
// metrics, and a master that is down is looked up every second. The zero value keeps no clients, and so need not be
// closed. It is safe for concurrent use.
type clientCache struct {
	mu sync.Mutex
	// keepsClients is true from open until close.
	keepsClients bool
	memberCount  int
	// idle has the clients that nobody uses, the most recently used last.
	idle []*serverClient
}

// open makes the cache keep clients. The caller must close it.
func (c *clientCache) open() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keepsClients = true
}

// take removes and returns an idle client for a destination. It returns nil if there is none.
func (c *clientCache) take(to destination) *serverClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, client := range slices.Backward(c.idle) {
		if client.destination == to {
			c.idle = slices.Delete(c.idle, i, i+1)
			return client
		}
	}
	return nil
}

// put stores a client. It closes the least recently used ones if there are too many, as when servers get new addresses.
func (c *clientCache) put(client *serverClient) {
	c.mu.Lock()
	c.idle = append(c.idle, client)
	c.mu.Unlock()
	c.closeSurplus()
}

// setMemberCount adapts the capacity to the size of the cluster, because any member may be asked.
func (c *clientCache) setMemberCount(count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.memberCount = count
}

// close closes the idle clients. The others are closed when they are put back.
func (c *clientCache) close() {
	c.mu.Lock()
	c.keepsClients = false
	c.mu.Unlock()
	c.closeSurplus()
}

func (c *clientCache) closeSurplus() {
	c.mu.Lock()
	capacity := 0
	if c.keepsClients {
		capacity = spareIdleClients + idleClientsPerMember*c.memberCount
	}
	count := max(len(c.idle)-capacity, 0)
	surplus := slices.Clone(c.idle[:count])
	c.idle = slices.Delete(c.idle, 0, count)
	c.mu.Unlock()
	for _, client := range surplus {
		_ = client.client.Close()
	}
}

// takeClient returns a client for the caller's exclusive use. The caller must put it into the cache afterwards.
func (l *locator) takeClient(to destination) *serverClient {
	if client := l.clients.take(to); client != nil {
		return client
	}
	if to.omitsLogin {
		return newServerClient(to, l.newClientWithoutLogin(to.addr))
	}
	return newServerClient(to, l.cluster.NewClient(to.addr))
}

// newClientWithoutLogin returns a client that has the dialer and TLS of the cluster, but none of its credentials.
func (l *locator) newClientWithoutLogin(addr string) *redis.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return l.dial(driver.WithoutLogin(ctx), addr)
	}
	return redis.NewClient(serverOptions(&redis.ClusterOptions{Dialer: driver.WithoutDialErrors(dial)}, addr))
}

// dial connects to one server as its own client would. That client may have another address than the server
// announces, as behind NAT.
func (l *locator) dial(ctx context.Context, addr string) (net.Conn, error) {
	server := l.takeClient(destination{addr: addr})
	defer l.clients.put(server)
	options := server.client.Options()
	conn, err := server.dial(ctx, options.Network, options.Addr)
	if failed, ok := conn.(driver.NoConn); ok {
		return nil, failed.Err
	}
	return conn, err
}
