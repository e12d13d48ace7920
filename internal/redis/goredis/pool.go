package goredis

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// poolSize limits the dedicated connections to a node. Only one is in regular use. The others
	// replace it while calls hang, and serve checks and probes. Subscriptions do not count.
	poolSize = 12
	// maxIdleClients limits the connections that are kept while nobody uses them.
	maxIdleClients = 2
)

// socketClient is a go-redis client with at most one socket, which is therefore known. go-redis dials, logs in, and checks
// the socket before it uses it again. It cannot tell which socket of a larger pool a redis.Conn has.
type socketClient struct {
	*redis.Client
	// untimed shares the socket of Client. Only the deadline of a context limits its commands.
	untimed *redis.Client
	// socket is the one that was dialled last, or nil.
	socket atomic.Pointer[pooledSocket]
	// isDialing is true during a dial, which may outlast the request that has caused it.
	isDialing atomic.Bool
}

// isBlank reports whether the client has no socket, and is not about to get one.
func (c *socketClient) isBlank() bool { return !c.isDialing.Load() && c.PoolStats().TotalConns == 0 }

// Close closes the client and its socket.
func (c *socketClient) Close() error {
	defer c.closeSocket()
	return c.Client.Close()
}

// closeSocket is needed because go-redis 9.19 to 9.22 drop a socket without closing it if its setup fails.
func (c *socketClient) closeSocket() {
	if socket := c.socket.Load(); socket != nil {
		_ = socket.Close()
	}
}

// clientPool has the socketClients of one node. It is safe for concurrent use.
type clientPool struct {
	newClient func() *socketClient
	// places holds a value for each client in use.
	places chan struct{}

	mu sync.Mutex
	// idle has the clients with a socket that nobody uses, the newest last.
	idle []*socketClient
	// blank has clients without a socket. They are used again, because go-redis gives each client a label of its own in its
	// metrics, and a node that is down gets a new connection every second.
	blank  []*socketClient
	inUse  map[*socketClient]struct{}
	closed bool
}

func newClientPool(newClient func() *socketClient) *clientPool {
	return &clientPool{newClient: newClient, places: make(chan struct{}, poolSize), inUse: make(map[*socketClient]struct{})}
}

// get returns an idle client, or a new one. The caller must give it to put.
func (p *clientPool) get(ctx context.Context) (*socketClient, error) {
	if err := p.takePlace(ctx); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		<-p.places
		return nil, redis.ErrClosed
	}
	client := takeLast(&p.idle)
	if client == nil {
		client = takeLast(&p.blank)
	}
	if client == nil {
		client = p.newClient()
	}
	p.inUse[client] = struct{}{}
	return client, nil
}

// takeLast removes the last client from a list. It returns nil if the list is empty.
func takeLast(clients *[]*socketClient) *socketClient {
	last := len(*clients) - 1
	if last < 0 {
		return nil
	}
	client := (*clients)[last]
	*clients = slices.Delete(*clients, last, last+1)
	return client
}

func (p *clientPool) takePlace(ctx context.Context) error {
	select {
	case p.places <- struct{}{}:
		return nil
	default:
	}
	var timeout <-chan time.Time // The deadline may be passive.
	if deadline, ok := ctx.Deadline(); ok {
		timeout = time.After(time.Until(deadline))
	}
	select {
	case p.places <- struct{}{}:
		return nil
	case <-timeout:
		return context.DeadlineExceeded
	case <-ctx.Done():
		return ctx.Err()
	}
}

// put takes a client back. It closes the client's socket unless that is reusable and there is room.
func (p *clientPool) put(client *socketClient, reusable bool) {
	isBlank := client.isBlank()
	if isBlank {
		client.closeSocket()
	}
	p.mu.Lock()
	delete(p.inUse, client)
	isKept := true
	switch {
	case p.closed:
		isKept = false
	case isBlank:
		p.blank = append(p.blank, client)
	case reusable && len(p.idle) < maxIdleClients:
		p.idle = append(p.idle, client)
	default:
		isKept = false
	}
	p.mu.Unlock()
	if !isKept {
		_ = client.Close()
	}
	<-p.places
}

// dropIdle closes the clients that nobody uses.
func (p *clientPool) dropIdle() {
	p.mu.Lock()
	idle := slices.Concat(p.idle, p.blank)
	p.idle = nil
	p.blank = nil
	p.mu.Unlock()
	for _, client := range idle {
		_ = client.Close()
	}
}

// close closes all clients, which ends the pipelines of those in use.
func (p *clientPool) close() {
	p.mu.Lock()
	p.closed = true
	inUse := slices.Collect(maps.Keys(p.inUse))
	p.mu.Unlock()
	p.dropIdle()
	for _, client := range inUse {
		_ = client.Close()
	}
}
