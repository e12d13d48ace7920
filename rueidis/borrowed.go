package redlockrueidis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// FromClients is like [New], but uses existing clients. Each client must connect to one independent master, either
// directly or through Sentinel. The caller retains ownership of the clients, and closing the Locker leaves them open.
// Close the Locker before closing the clients.
//
// With Sentinel, prefer New. With default options, an existing client can learn of a new master so late that a planned
// failover loses the held locks. If its Sentinel hangs together with the master, it may never find the new
// master. To use FromClients with Sentinel, create the client with both of these settings:
//
//	option.Sentinel.TopologyRefreshInterval = time.Second // Poll the Sentinel for the current master.
//	option.Sentinel.Dialer.KeepAlive = time.Second        // Detect an unresponsive Sentinel.
//
// Cluster clients are rejected with [redlock.ErrConfig]. To store locks on a cluster, pass a redis+cluster:// address to
// [redlock.Open], which connects with go-redis.
//
// The Locker uses dedicated connections, so the client never retries or caches its requests, or routes them to a
// replica. Make sure that each client's BlockingPoolSize leaves four connections available for the Locker.
//
// An existing client does not expose its options or sockets, which results in three differences from New:
//
//   - Unlock waits for each node to reply, rather than only for the request to be written. WithEarlyUnlock therefore
//     does not reduce latency. An unresponsive node delays each of the next few Unlock calls by one node timeout, until
//     the node is marked as down.
//   - Only one batch is in flight per node, so concurrent calls over a high-latency link take up to one additional
//     round trip.
//   - The Locker cannot read SelectDB. Package multilock therefore treats the same lock name in two databases on the
//     same masters as a single lock, and rejects a multi-lock that contains both.
func FromClients(masters []rueidis.Client, opts ...redlock.Option) (*redlock.Locker, error) {
	clients := make([]node.Client, len(masters))
	for i, c := range masters {
		if c == nil {
			continue // NewClients reports it
		}
		if c.Mode() == rueidis.ClientModeCluster {
			return nil, fmt.Errorf("%w: node %d: a Cluster client is not supported because it distributes keys across servers:"+
				" to store locks on a cluster, use redlock.Open with a redis+cluster:// address", redlock.ErrConfig, i+1)
		}
		clients[i] = borrow(c, i+1)
	}
	return redlock.NewClients(clients, opts...)
}

// borrowed adapts a client that the application owns. It uses dedicated connections, which stay broken after a failure.
// The client's shared connections are unsuitable, because they can reorder requests and reconnect silently.
type borrowed struct {
	appClient rueidis.Client
	target    node.Target
}

func borrow(c rueidis.Client, number int) borrowed {
	if c.Mode() == rueidis.ClientModeSentinel {
		return borrowed{c, node.Target{Name: fmt.Sprint("sentinel#", number), Failover: true}}
	}
	return borrowed{c, node.Target{Name: strings.Join(slices.Sorted(maps.Keys(c.Nodes())), ",")}}
}

func (b borrowed) Target() node.Target { return b.target }
func (b borrowed) Closed() bool        { return false } // The client does not expose this; its next connection fails.
func (b borrowed) Close()              {}
func (b borrowed) Connect() node.Conn  { return &borrowedConn{owner: b} }

// borrowedConn is a dedicated connection. It does not implement node.DuplexConn: without access to the socket, it
// cannot tell when a pipeline has entered the client library's queue and can no longer be overtaken.
type borrowedConn struct {
	owner  borrowed
	client rueidis.CoreClient // nil until it is used
}

func (c *borrowedConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	ctx, cancel := withActiveDeadline(ctx)
	defer cancel()
	if c.client == nil {
		made, err := c.owner.dedicate(ctx)
		if err != nil {
			return err
		}
		c.client = made
	}
	answers := c.client.DoMulti(ctx, buildBatch(c.client, commands)...)
	return storeResults(answers, results)
}

// Close closes the connection in the background, because the client library waits for the server, which may hang.
func (c *borrowedConn) Close(bool) {
	if c.client != nil {
		go c.client.Close()
	}
}

// dedicate obtains a connection in a goroutine, because Dedicate takes no context and may block on the pool or server.
// A used connection is closed rather than returned to the pool, because a request may still be in flight. A connection
// that arrives after ctx is cancelled is unused and is returned, so that the next request avoids a slow authentication.
func (b borrowed) dedicate(ctx context.Context) (rueidis.CoreClient, error) {
	made := make(chan rueidis.DedicatedClient)
	go func() {
		c, giveBack := b.appClient.Dedicate()
		select {
		case made <- c:
		case <-ctx.Done():
			giveBack()
		}
	}()
	select {
	case c := <-made:
		return c, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (b borrowed) Subscribe(ctx context.Context, channel string, silenceLimit time.Duration, up func(), onMessage func(string)) error {
	c, err := b.dedicate(ctx)
	if err != nil {
		return err
	}
	defer func() { go c.Close() }() // see borrowedConn.Close
	ctx, end := context.WithCancel(ctx)
	defer end()
	go func() { // Check liveness by subscribing again, which always gets a reply and needs no extra permission.
		defer end()
		for tick, answers := time.Tick(silenceLimit), true; answers; {
			select {
			case <-tick:
			case <-ctx.Done():
			}
			asking, cancel := context.WithTimeout(ctx, silenceLimit)
			answers = c.Do(asking, c.B().Subscribe().Channel(channel).Build()).Error() == nil
			cancel()
		}
	}()
	return receive(ctx, c, channel, sync.OnceFunc(up), onMessage)
}
