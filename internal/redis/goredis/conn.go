package goredis

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Connect returns a connection of the adapter's own, on which the application's hooks (tracing, metrics) still run.
func (c *ownConnectionsClient) Connect() driver.Conn {
	conn := &dedicatedConn{owner: c, stream: newStream()}
	if c.credentials != nil {
		conn.credentialsVersion = c.credentials.version.Load()
	}
	return conn
}

// dedicatedConn is one connection of an ownConnectionsClient, and a driver.DuplexConn. go-redis sends its first pipeline,
// and dials and logs in for that. The stream carries the later ones on the same socket.
type dedicatedConn struct {
	owner *ownConnectionsClient
	// client and session are nil before the first pipeline. session keeps the socket of client, and never dials again.
	client  *socketClient
	session *redis.Conn
	stream  *stream
	// credentialsVersion is the version of the credentials with which the connection has logged in.
	credentialsVersion uint64
	closed             bool

	// mu guards idleHookChains.
	mu sync.Mutex
	// idleHookChains are reused by later pipelines, to save allocations.
	idleHookChains []*hookChain
}

func (c *dedicatedConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	return c.Exchange(ctx, commands, results, func() {})
}

// Exchange implements driver.DuplexConn.
func (c *dedicatedConn) Exchange(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) error {
	if c.closed {
		return net.ErrClosed
	}
	if !driver.IsDeadlineOnly(ctx) {
		ctx = roundTripLimit{Context: ctx, timeout: c.owner.timeout}
	}
	if c.client == nil {
		client, err := c.owner.pool.get(ctx)
		if err != nil {
			return translateError(err)
		}
		c.client = client
		c.session = client.untimed.Conn()
	}
	ctx, err := c.reauthenticate(ctx)
	if err != nil {
		return err
	}
	chain := c.takeHookChain()
	err = chain.run(ctx, commands, results, onWritten)
	if chain.isReusableAfter(err) {
		c.putHookChain(chain)
	} else {
		chain.close()
	}
	return c.judgeLogin(err, results)
}

func (c *dedicatedConn) takeHookChain() *hookChain {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := len(c.idleHookChains) - 1
	if last < 0 {
		return newHookChain(c)
	}
	chain := c.idleHookChains[last]
	c.idleHookChains = c.idleHookChains[:last]
	return chain
}

func (c *dedicatedConn) putHookChain(chain *hookChain) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idleHookChains = append(c.idleHookChains, chain)
}

// judgeLogin records whether the server has accepted the credentials, and returns the error to report for a pipeline.
func (c *dedicatedConn) judgeLogin(err error, results []wire.Result) error {
	credentials := c.owner.credentials
	if credentials == nil {
		return err
	}
	if err == nil {
		credentials.refused.Store(false)
	} else if isRefusedLogin(err) {
		if excuse := credentials.recordRefusal(); excuse != nil {
			clear(results)
			return excuse
		}
	}
	return err
}

// reauthenticate logs in again if the user name or the password has changed. That has to wait for the pipelines in
// flight, so it returns the context with which to continue.
func (c *dedicatedConn) reauthenticate(ctx context.Context) (context.Context, error) {
	credentials := c.owner.credentials
	if credentials == nil {
		return ctx, nil
	}
	version := credentials.latestVersion()
	if version == c.credentialsVersion {
		return ctx, nil
	}
	user, password := credentials.current()
	waited, err := c.logIn(ctx, user, password)
	if err != nil {
		return ctx, stripReplayedServerError(err)
	}
	c.credentialsVersion = version
	return postponedContext{Context: ctx, waited: waited}, nil
}

// logIn sends AUTH, and returns how long it has waited for earlier pipelines.
func (c *dedicatedConn) logIn(ctx context.Context, user, password string) (waited time.Duration, err error) {
	own, _ := c.stream.drawTicket(noTicket)
	err = c.stream.runAlone(own, nil, func(waitedForTurn time.Duration) error {
		waited = waitedForTurn
		postponed := postponedContext{Context: ctx, waited: waited}
		if user == "" {
			return c.session.Auth(postponed, password).Err()
		}
		return c.session.AuthACL(postponed, user, password).Err()
	})
	return waited, err
}

// Linger implements driver.Lingerer.
func (c *dedicatedConn) Linger(lingers bool) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if socket := c.stream.socket; socket != nil {
		socket.lingers.Store(lingers)
	}
}

func (c *dedicatedConn) Close(reusable bool) {
	if c.closed {
		return
	}
	c.closed = true
	for _, chain := range c.idleHookChains {
		chain.close()
	}
	if c.client == nil {
		return
	}
	reusable = reusable && c.stream.isReusable()
	if !reusable && c.stream.isOpen() {
		c.discardSocket()
	}
	_ = c.session.Close()
	c.owner.pool.put(c.client, reusable)
}

// discardSocket closes the socket, and has go-redis notice that, so that its client can be used again. The
// application's Limiter would take that for a failure, so with one the client ends too.
func (c *dedicatedConn) discardSocket() {
	c.client.socket.Load().discard()
	if c.owner.options.Limiter == nil {
		_ = c.session.Ping(context.Background()).Err()
	}
}
