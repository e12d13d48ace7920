package goredis

// This file has the connections that show where a node's address leads now. A node may open one every few seconds for
// as long as it runs, so neither their number nor their failures may affect the connections for requests.

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// ConnectUnpooled implements driver.UnpooledConnector.
func (c *ownConnectionsClient) ConnectUnpooled() driver.Conn { return &unpooledConn{owner: c} }

// newUnpooledClient returns a client that dials anew each time it is used.
func (c *ownConnectionsClient) newUnpooledClient() *socketClient {
	options := *c.options
	options.ConnMaxLifetime = time.Nanosecond // go-redis does not notice a closed socket on all platforms.
	options.Limiter = nil                     // A circuit breaker would hold failed dials against the requests.
	if c.credentials != nil {
		options.CredentialsProviderContext = c.credentialsForUnpooledConn
	}
	return c.newSocketClient(options, c.dialUnpooled)
}

// dialUnpooled is dial for a socket that belongs to no pool, and so cannot make other sockets count as broken.
func (c *ownConnectionsClient) dialUnpooled(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := c.dial(ctx, network, addr)
	if socket, ok := conn.(*pooledSocket); ok {
		conn = &pooledSocket{Conn: socket.Conn, poolFailures: new(atomic.Uint64), lastWritten: new(atomic.Pointer[pooledSocket])}
	}
	return conn, err
}

// credentialsForUnpooledConn asks the provider only if the known credentials may be outdated. A call may be expensive,
// and new credentials would make the connection for requests log in again.
func (c *ownConnectionsClient) credentialsForUnpooledConn(ctx context.Context) (user, password string, err error) {
	user, password = c.credentials.current()
	if password == "" || c.unpooledLoginRefused.Load() {
		return c.credentials.fetch(ctx)
	}
	return user, password, nil
}

// unpooledConn is a connection whose socket is used only once. Its go-redis client is used again, because go-redis gives
// each client a label of its own in its metrics.
type unpooledConn struct {
	owner *ownConnectionsClient
	// client and session are nil before the first pipeline, and after Close. session keeps the socket of client.
	client  *socketClient
	session *redis.Conn
}

func (c *unpooledConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	ctx, cancel := withActiveDeadline(ctx)
	defer cancel()
	if c.client == nil {
		client, err := c.owner.unpooledClients.get(ctx)
		if err != nil {
			return translateError(err)
		}
		c.client = client
		c.session = client.Conn()
	}
	err := runPipeline(ctx, c.session.Pipeline(), commands, results, new([]*redis.Cmd))
	c.owner.unpooledLoginRefused.Store(isRefusedLogin(err))
	return err
}

func (c *unpooledConn) Close(bool) {
	if c.client == nil {
		return
	}
	_ = c.session.Close()
	isDialing := c.client.isDialing.Load() // The socket of such a dial would stay open.
	c.client.closeSocket()
	c.owner.unpooledClients.put(c.client, !isDialing)
	c.client = nil
	c.session = nil
}

// CanBypassPool implements driver.PoolUser. A wrapper that has closed its client may have replaced it, and the address
// and credentials of the closed one may be out of date.
func (b *borrowedClient) CanBypassPool() bool {
	_, hasOptions := b.unwrapped.(*redis.Client)
	return hasOptions && !b.isLenderClosed()
}

// ConnectUnpooled implements driver.UnpooledConnector, if CanBypassPool returns true. Otherwise it uses the pool.
func (b *borrowedClient) ConnectUnpooled() driver.Conn {
	if !b.CanBypassPool() {
		b.closeBypass()
		return b.Connect()
	}
	b.bypassMu.Lock()
	defer b.bypassMu.Unlock()
	if b.untilClosed.Err() != nil {
		return b.Connect()
	}
	if b.bypass == nil {
		inner := b.unwrapped.(*redis.Client)
		b.bypass = newOwnConnectionsClient(inner, programHooksOf(inner), b.timeout, b.nodeNumber)
	}
	return b.bypass.ConnectUnpooled()
}

// closeBypass releases what ConnectUnpooled has created. A later call of ConnectUnpooled creates it again.
func (b *borrowedClient) closeBypass() {
	b.bypassMu.Lock()
	bypass := b.bypass
	b.bypass = nil
	b.bypassMu.Unlock()
	if bypass != nil {
		bypass.Close()
	}
}
