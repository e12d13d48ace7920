// Package goredis adapts go-redis clients to the interfaces of package driver.
//
// The application's connection pool may be small, or occupied by blocking commands. For a *redis.Client, the adapter
// therefore copies the options and opens dedicated connections, on which the application's hooks still run
// (forward.go). Such a connection can have several pipelines in flight (stream.go), which package resp encodes and
// parses. Other clients, such as a ClusterClient or a wrapper, do not expose their options and hooks. The adapter
// borrows these clients and sends commands through their pools.
//
// Connecting may take longer than a request's timeout if it involves a credentials provider, an OnConnect function, a
// DNS lookup or a Sentinel. Such a step continues in the background, and a later request uses its result
// (packages background and dialer).
package goredis

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/background"
	"github.com/quorumlock/redlock/internal/redis/goredis/dialer"
	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// New adapts a go-redis client. timeout is the node timeout. nodeNumber, if not 0, is added to the node's name in
// errors when the client has no address to show.
func New(client redis.UniversalClient, timeout time.Duration, nodeNumber int) driver.Client {
	program, ok := client.(*redis.Client)
	if !ok {
		return newBorrowedClient(client, timeout, nodeNumber)
	}
	return newOwnConnectionsClient(program, programHooksOf(program), timeout, nodeNumber)
}

// NewWithoutHooks is [New], but keeps all hooks of the client off the adapter's connections.
func NewWithoutHooks(program *redis.Client, timeout time.Duration, nodeNumber int) driver.Client {
	return newOwnConnectionsClient(program, programHooks{}, timeout, nodeNumber)
}

func newOwnConnectionsClient(program *redis.Client, hooks programHooks, timeout time.Duration, nodeNumber int) *ownConnectionsClient {
	options := *program.Options()
	options.Dialer = userclient.Dialer(&options, hooks.list)
	untilClosed, signalClosed := context.WithCancel(context.Background())
	c := &ownConnectionsClient{
		userClient:       program,
		userClientClosed: userclient.ClosedCheck(program),
		programHooks:     hooks,
		target:           targetOf(&options, nodeNumber),
		credentials:      newCredentials(untilClosed, &options, timeout),
		dialer:           dialer.New(untilClosed, &options, timeout),
		timeout:          timeout,
		signalClosed:     signalClosed,
	}
	c.backgroundConnect = background.Task{UntilClosed: untilClosed, Step: c.connectForPool}
	c.options = c.dedicatedOptions(options, timeout)
	c.ownHooks = []redis.Hook{&c.helloHook, connectionRefusalHook{}, PasswordHook{}}
	c.pool = newClientPool(func() *socketClient { return c.newSocketClient(*c.options, c.dial) })
	c.unpooledClients = newClientPool(c.newUnpooledClient)
	c.subscriptionClient = redis.NewClient(c.options)
	c.addOwnHooks(c.subscriptionClient)
	return c
}

func (c *ownConnectionsClient) newSocketClient(options redis.Options, dial driver.DialFunc) *socketClient {
	client := new(socketClient)
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		client.isDialing.Store(true)
		defer client.isDialing.Store(false)
		client.closeSocket() // go-redis dials only after it has dropped the previous socket.
		conn, err := dial(ctx, network, addr)
		socket, _ := conn.(*pooledSocket)
		client.socket.Store(socket)
		return conn, err
	}
	client.Client = redis.NewClient(&options)
	client.untimed = client.WithTimeout(0)
	// Each client gets the hooks by itself, because WithTimeout drops them before go-redis 9.24.
	c.addOwnHooks(client.Client)
	c.addOwnHooks(client.untimed)
	return client
}

func (c *ownConnectionsClient) addOwnHooks(client *redis.Client) {
	for _, hook := range c.ownHooks {
		client.AddHook(hook)
	}
}

// connectForPool sets up a connection, and leaves it for the next request.
func (c *ownConnectionsClient) connectForPool(ctx context.Context) {
	client, err := c.pool.get(ctx)
	if err != nil {
		return // The next request meets the same error, and reports it.
	}
	connectInBackground(ctx, client.Client)
	c.pool.put(client, client.PoolStats().IdleConns > 0)
}

func targetOf(options *redis.Options, nodeNumber int) driver.Target {
	target := driver.Target{
		Name:     options.Addr,
		DB:       options.DB,
		TLS:      options.TLSConfig != nil,
		Failover: options.Addr == userclient.FailoverAddr,
	}
	if target.Failover {
		target.Name = withNodeNumber("sentinel", nodeNumber) // go-redis does not reveal the Sentinel's address.
	}
	return target
}

func withNodeNumber(name string, nodeNumber int) string {
	if nodeNumber == 0 {
		return name
	}
	return fmt.Sprintf("%s#%d", name, nodeNumber)
}

// ownConnectionsClient makes its own connections, with the options of the application's *redis.Client.
type ownConnectionsClient struct {
	// userClient is the client that the application has passed in. Its connections are never used.
	userClient *redis.Client
	// userClientClosed reports whether the application has closed userClient.
	userClientClosed func() bool
	programHooks     programHooks
	// pool has the connections for requests, and subscriptionClient makes those for subscriptions.
	pool               *clientPool
	subscriptionClient *redis.Client
	// unpooledClients serve ConnectUnpooled. They have no open socket while nobody uses them.
	unpooledClients *clientPool
	// unpooledLoginRefused says that the server has refused the credentials of the last unpooled connection.
	unpooledLoginRefused atomic.Bool
	// ownHooks are for the clients that the adapter makes. They also see the commands that set a connection up.
	ownHooks  []redis.Hook
	helloHook helloHook
	// hooksSendTwice says that the application's hooks have passed on one pipeline in several parts, or more than once.
	hooksSendTwice atomic.Bool
	// timeout is the node timeout.
	timeout time.Duration
	// options are the options for all clients that the adapter makes.
	options *redis.Options
	target  driver.Target
	// credentials is nil if the user name and password never change.
	credentials *credentials
	dialer      *dialer.Dialer
	// backgroundConnect makes a connection whose OnConnect function is too slow for a request.
	backgroundConnect background.Task
	// signalClosed ends the dials and background tasks.
	signalClosed context.CancelFunc
	// poolFailures counts the failed reads and writes on the connections for requests.
	poolFailures atomic.Uint64
	// lastWritten is the connection for requests that was written to last, or nil.
	lastWritten atomic.Pointer[pooledSocket]
}

// dedicatedOptions returns the application's options without the features that the transport provides itself, such as
// timeouts and retries.
func (c *ownConnectionsClient) dedicatedOptions(o redis.Options, timeout time.Duration) *redis.Options {
	o.Dialer = c.dial
	o.DialTimeout = -1 // The dialer sets its own limits.
	if o.OnConnect != nil {
		o.OnConnect = wrapOnConnect(o.OnConnect, &c.backgroundConnect)
	}

	// Without this option, go-redis ignores the deadline of a context and waits for its ReadTimeout.
	o.ContextTimeoutEnabled = true
	o.ReadTimeout = timeout
	o.WriteTimeout = timeout
	// A retry would use another connection, where a repeated acquire could overtake its release.
	o.MaxRetries = -1

	// go-redis carries only handshakes and messages, and by default keeps 64 KB for each connection.
	o.ReadBufferSize = readBufferSize
	o.WriteBufferSize = readBufferSize

	o.PoolSize = 1
	o.MinIdleConns = 0
	o.MaxIdleConns = 0
	o.MaxActiveConns = 0
	neweroptions.DisablePipelinePool(&o)
	neweroptions.ClearMaxConcurrentDials(&o)

	// Push notifications are meant for the application's client, and looking for them costs two system calls per batch.
	// go-redis also complains, or panics, if their handlers are registered twice.
	o.Protocol = 2
	o.PushNotificationProcessor = nil
	o.MaintNotificationsConfig = neweroptions.NoMaintNotifications()
	neweroptions.DisableClientSideCache(&o)

	// CLIENT SETINFO needs a permission that few users have, and the server logs each refusal.
	o.DisableIdentity = true
	if c.credentials != nil {
		o.StreamingCredentialsProvider = nil
		o.CredentialsProvider = nil
		o.CredentialsProviderContext = c.credentials.fetch
	}
	return &o
}

// dial is the Dialer of the adapter's clients. It never fails: after an error it returns a connection that reports the
// error when used (see node.NoConn).
func (c *ownConnectionsClient) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if driver.IsForSubscription(ctx) {
		return c.dialForSubscription(ctx, network, addr), nil
	}
	conn, err := c.dialer.DialForRequest(network, addr)
	if err != nil {
		return failedDial{NoConn: driver.NoConn{Err: err}}, nil
	}
	return &pooledSocket{
		Conn:               conn,
		poolFailures:       &c.poolFailures,
		poolFailuresAtDial: c.poolFailures.Load(),
		lastWritten:        &c.lastWritten,
	}, nil
}

func (c *ownConnectionsClient) dialForSubscription(ctx context.Context, network, addr string) net.Conn {
	if ctx.Err() != nil {
		return driver.NoConn{Err: ctx.Err()} // go-redis dials again when a subscription ends, and hooks would report that.
	}
	conn, err := c.dialer.Dial(ctx, network, addr)
	if err != nil {
		return driver.NoConn{Err: err}
	}
	// Only closing the connection interrupts a read that waits for a message.
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return conn
}

func (c *ownConnectionsClient) Target() driver.Target { return c.target }

// Duplicate implements driver.Duplicator.
func (c *ownConnectionsClient) Duplicate() driver.Client {
	duplicate := newOwnConnectionsClient(c.userClient, c.programHooks, c.timeout, 0)
	duplicate.helloHook.omitsHello.Store(c.helloHook.omitsHello.Load())
	return duplicate
}

// Interrupt implements driver.Interrupter.
func (c *ownConnectionsClient) Interrupt() {
	if socket := c.lastWritten.Load(); socket != nil {
		_ = socket.SetReadDeadline(time.Now()) // If the socket is closed, nothing waits on it.
	}
}

// AllowRepeatedHandshake implements driver.HandshakeLimiter.
func (c *ownConnectionsClient) AllowRepeatedHandshake() { c.dialer.AllowRepeatedHandshake() }

// DialAnotherServer implements driver.HandshakeLimiter.
func (c *ownConnectionsClient) DialAnotherServer() bool {
	return c.dialer.DialAnotherServer(c.options.Network, c.options.Addr)
}

func (c *ownConnectionsClient) Closed() bool { return c.userClientClosed() }

func (c *ownConnectionsClient) Close() {
	c.signalClosed()
	c.pool.close()
	c.unpooledClients.close()
	_ = c.subscriptionClient.Close()
	if c.credentials != nil {
		c.credentials.close()
	}
}
