package goredis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/background"
	"github.com/quorumlock/redlock/internal/redis/goredis/dialer"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// borrowedClient sends requests through the connection pool of the application's own client. The transport still
// enforces the node timeout. The pool may reorder requests, so an acquire may arrive after its release. The transport
// then repeats the release.
type borrowedClient struct {
	client redis.UniversalClient
	// unwrapped is what Unwrap returned for client at the start. Prefer it to another call, which would race with a wrapper
	// that replaces its client under a mutex.
	unwrapped redis.UniversalClient
	// timeout is the node timeout.
	timeout time.Duration
	// nodeNumber, if not 0, is a part of the node's name in errors.
	nodeNumber int
	// backgroundConnect makes a connection after a request has run out of time. The cause may be a slow step of the
	// setup, such as a credentials provider, which go-redis cancels together with the request.
	backgroundConnect background.Task
	runner            atomic.Pointer[stoppableRunner]
	// untilClosed ends backgroundConnect and runner, through signalClosed.
	untilClosed  context.Context
	signalClosed context.CancelFunc
	// isLenderClosed reports whether the application has closed client.
	isLenderClosed func() bool

	// bypassMu guards bypass.
	bypassMu sync.Mutex
	// bypass makes connections with the options of unwrapped. It is nil until ConnectUnpooled needs it.
	bypass *ownConnectionsClient
}

// stoppableRunner is a pipelineRunner with the function that ends its goroutine.
type stoppableRunner struct {
	*pipelineRunner
	stop context.CancelFunc
}

func newBorrowedClient(client redis.UniversalClient, timeout time.Duration, nodeNumber int) *borrowedClient {
	return borrow(client, userclient.Unwrap(client), timeout, nodeNumber)
}

func borrow(client, unwrapped redis.UniversalClient, timeout time.Duration, nodeNumber int) *borrowedClient {
	untilClosed, signalClosed := context.WithCancel(context.Background())
	b := &borrowedClient{
		client:         client,
		unwrapped:      unwrapped,
		timeout:        timeout,
		nodeNumber:     nodeNumber,
		untilClosed:    untilClosed,
		signalClosed:   signalClosed,
		isLenderClosed: userclient.ClosedCheck(unwrapped),
	}
	b.runner.Store(b.newRunner())
	b.backgroundConnect = background.Task{UntilClosed: untilClosed, Step: func(ctx context.Context) {
		b.leaveSilentSentinel(ctx, timeout)
		connectInBackground(ctx, client)
	}}
	return b
}

// Duplicate implements driver.Duplicator. The pool gives each pipeline a connection of its own.
func (b *borrowedClient) Duplicate() driver.Client {
	return borrow(b.client, b.unwrapped, b.timeout, b.nodeNumber)
}

func (b *borrowedClient) newRunner() *stoppableRunner {
	untilStopped, stop := context.WithCancel(b.untilClosed)
	return &stoppableRunner{pipelineRunner: newPipelineRunner(untilStopped, b.client), stop: stop}
}

// leaveSilentSentinel makes a client that follows a Sentinel choose another if that one hangs. The dials of its own
// pool may never do that; see dialer.Dialer.DialPastSilentSentinel.
func (b *borrowedClient) leaveSilentSentinel(ctx context.Context, timeout time.Duration) {
	if !b.Target().Failover {
		return
	}
	// The wrapper may have replaced its client. A dial of the closed one would start a subscription that nobody ends.
	inner, ok := userclient.Unwrap(b.client).(*redis.Client)
	if !ok || inner.Options().Addr != userclient.FailoverAddr {
		return
	}
	options := inner.Options()
	conn, err := dialer.New(ctx, options, timeout).DialPastSilentSentinel(ctx, options.Network, options.Addr)
	if err == nil {
		_ = conn.Close()
	}
}

func (b *borrowedClient) Target() driver.Target {
	typeName := withNodeNumber(fmt.Sprintf("%T", b.client), b.nodeNumber)
	target := driver.Target{Name: typeName}
	switch inner := b.unwrapped.(type) {
	case *redis.ClusterClient:
		target = driver.Target{Name: "cluster " + strings.Join(inner.Options().Addrs, ","), Cluster: true}
	case *redis.Ring:
		target.Cluster = true
	case interface{ Options() *redis.Options }:
		target = targetOf(inner.Options(), b.nodeNumber)
		target.Name = typeName
	}
	target.Deaf = true
	target.Pooled = true
	return target
}

func (b *borrowedClient) Connect() driver.Conn { return borrowedConn{owner: b} }

// Closed always reports false, because a wrapper may have replaced the client that the application has closed. If it
// has not, the next request fails.
func (b *borrowedClient) Closed() bool { return false }

// LenderClosed implements driver.Borrower.
func (b *borrowedClient) LenderClosed() bool { return b.isLenderClosed() }

// DropIdle implements driver.IdleDropper. The old runner stays reserved, so that nobody can begin to use it.
func (b *borrowedClient) DropIdle() {
	b.closeBypass()
	if old := b.runner.Load(); old.reserve() {
		b.runner.Store(b.newRunner())
		old.stop()
	}
}

// Close leaves the client open, because it belongs to the application. It waits for the pipelines of a Ring, because
// go-redis may panic if one is just beginning when the application closes that Ring.
func (b *borrowedClient) Close() {
	b.signalClosed()
	b.closeBypass()
	if _, isRing := b.unwrapped.(*redis.Ring); isRing {
		<-b.backgroundConnect.Start() // A run that begins now does nothing.
		b.runner.Load().awaitEnd()
	}
}

func (b *borrowedClient) Subscribe(context.Context, string, time.Duration, func(), func(string)) error {
	return errors.ErrUnsupported
}

// borrowedConn sends each batch over any connection of a client's pool.
type borrowedConn struct{ owner *borrowedClient }

func (c borrowedConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	err := c.owner.runUntilDeadline(ctx, commands, results)
	if err != nil && ranOutOfTime(ctx) {
		c.owner.backgroundConnect.Start()
	}
	return err
}

func (borrowedConn) Close(bool) {}

// runUntilDeadline runs a pipeline, and returns by the deadline of a deadline-only context. That may leave the
// pipeline behind in the runner. Until it has ended, further pipelines block their callers, so that the transport's
// limit on those applies.
func (b *borrowedClient) runUntilDeadline(ctx context.Context, commands [][]any, results []wire.Result) error {
	if runner := b.runner.Load(); driver.IsDeadlineOnly(ctx) && runner.reserve() {
		return runner.run(ctx, commands, results)
	}
	return runPooledPipeline(ctx, b.client, commands, results)
}
