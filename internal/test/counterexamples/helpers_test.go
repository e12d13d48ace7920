package counterexamples

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	lockName = "orders"

	// maxTTL is the default MaxTTL, which is also the default TTL and the length of a quarantine.
	maxTTL = 10 * time.Second

	// lowMaxTTL is a MaxTTL below the shortest quarantine.
	lowMaxTTL = time.Second

	halfSecond = 500 * time.Millisecond
)

// simulate runs a subtest in simulated time.
func simulate(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// newFleet starts embedded nodes that keep their data across a Restart. They are not bootstrapped yet.
func newFleet(t *testing.T, size int) *redlocktest.Fleet {
	return redlocktest.New(t, size, redlocktest.Piped(), redlocktest.Tapped(), redlocktest.Persist(redlocktest.Always))
}

// mustBootstrap lets the nodes vote. It puts the token floor a minute ahead of the clocks, and until they reach it,
// each node's next token is its last token plus one. Equal tokens are then likely rather than a coincidence.
func mustBootstrap(t *testing.T, fleet *redlocktest.Fleet) {
	t.Helper()
	require.NoError(t, fleet.Locker(t).Close())
}

// mustSetClock offsets the wall clock of an embedded node or a real server from the clients' clocks.
func mustSetClock(t *testing.T, node *redlocktest.Node, offset time.Duration) {
	t.Helper()
	if server := opaque.Value(node); server != nil {
		server.SetClock(offset)
		return
	}
	require.NoError(t, node.SetClock(offset))
}

// mustSaveSnapshot saves the data that the node's next Restart loads. A real server must run without an AOF.
func mustSaveSnapshot(t *testing.T, node *redlocktest.Node) {
	t.Helper()
	if server := opaque.Value(node); server != nil {
		synctest.Wait()
		require.NoError(t, server.SaveSnapshot())
		return
	}
	require.NoError(t, node.Client().Save(t.Context()).Err())
}

// mustSaveAndShutDown stops a server as SHUTDOWN SAVE does. A real server must run without an AOF.
func mustSaveAndShutDown(t *testing.T, node *redlocktest.Node) {
	t.Helper()
	if opaque.Value(node) != nil {
		node.Kill() // An embedded node keeps all its data.
		return
	}
	_ = node.Client().ShutdownSave(t.Context()).Err() // The server exits without a reply.
	require.Eventually(t, time.Minute, "the server has exited", func() bool { return !node.Running() })
}

// client is a Locker with its own link to each node, so that a partition can affect one client only.
type client struct {
	*redlock.Locker
	links []*link
}

// connect returns a client that cannot reach the nodes with the given indices, and has connected to the others.
func connect(t *testing.T, fleet *redlocktest.Fleet, unreachable []int, opts ...redlock.Option) *client {
	t.Helper()
	c := &client{}
	var redisClients []redis.UniversalClient
	for _, node := range fleet.Nodes() {
		options := node.Options()
		l := &link{dialNode: options.Dialer}
		options.Dialer = l.dial
		redisClient := redis.NewClient(options)
		t.Cleanup(func() { _ = redisClient.Close() })
		c.links = append(c.links, l)
		redisClients = append(redisClients, redisClient)
	}
	for _, i := range unreachable {
		c.links[i].cut()
	}
	var err error
	c.Locker, err = redlock.New(redisClients, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	synctest.Wait()
	return c
}

// mustTryLock acquires the lock, and waits until every reachable node has executed the request.
func (c *client) mustTryLock(t *testing.T, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	lock, err := c.TryLock(t.Context(), lockName, opts...)
	require.NoError(t, err)
	synctest.Wait()
	return lock
}

// startTryLock calls TryLock in the background, and waits until the call is blocked. The returned function waits for
// the lock, and fails the test if the call fails.
func (c *client) startTryLock(t *testing.T, opts ...redlock.LockOption) (mustFinish func() *redlock.Lock) {
	var lock *redlock.Lock
	result := make(chan error, 1)
	go func() {
		var err error
		lock, err = c.TryLock(t.Context(), lockName, opts...)
		result <- err
	}()
	synctest.Wait()
	return func() *redlock.Lock {
		t.Helper()
		require.NoError(t, <-result)
		return lock
	}
}

// mustGetToken waits for the lock, releases it, and returns its token.
func (c *client) mustGetToken(t *testing.T) uint64 {
	t.Helper()
	lock, err := c.Lock(t.Context(), lockName, redlock.Wait(time.Minute))
	require.NoError(t, err)
	mustUnlock(t, lock)
	return lock.Token()
}

// mustUnlock releases a lock, and waits until every reachable node has executed the request.
func mustUnlock(t *testing.T, lock *redlock.Lock) {
	t.Helper()
	require.NoError(t, lock.Unlock(t.Context()))
	synctest.Wait()
}

// link is the network path from one client to one node.
type link struct {
	dialNode func(ctx context.Context, network, addr string) (net.Conn, error)

	mu    sync.Mutex
	isCut bool
	conns []net.Conn
}

func (l *link) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isCut {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("no route to host")}
	}
	conn, err := l.dialNode(ctx, network, addr)
	if err == nil {
		l.conns = append(l.conns, conn)
	}
	return conn, err
}

// cut closes the link's connections, and makes new ones fail until mend is called.
func (l *link) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isCut = true
	for _, conn := range l.conns {
		_ = conn.Close()
	}
	l.conns = nil
}

func (l *link) mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isCut = false
}

// delayNext delays the next request of one operation on its way to a node, along with later requests on the same
// connection. The returned function delivers the request, and fails the test if none was sent.
func delayNext(t *testing.T, node *redlocktest.Node, op protocol.Op) (mustDeliver func()) {
	var wasSent atomic.Bool
	delivered := make(chan struct{})
	node.Tap(func(command redlocktest.Command) redlocktest.Action {
		sentOp, _, ok := wire.ValuesInCommand(command.Args())
		matches := ok && sentOp == op && command.Point == redlocktest.BeforeSend
		if matches && wasSent.CompareAndSwap(false, true) {
			select {
			case <-delivered:
			case <-t.Context().Done():
			}
		}
		return redlocktest.Action{}
	})
	return func() {
		t.Helper()
		require.Equal(t, "the request to be delayed was sent", wasSent.Load(), true)
		close(delivered)
		synctest.Wait()
	}
}

// sleepUntil sleeps until a given time after start, and until everything that is due by then has happened.
func sleepUntil(start time.Time, elapsed time.Duration) {
	time.Sleep(time.Until(start.Add(elapsed)))
	synctest.Wait()
}

// isHeld reports whether the client of a lock, which may be nil, considers itself the holder.
func isHeld(lock *redlock.Lock) bool {
	return lock != nil && lock.Err() == nil && time.Now().Before(lock.Until())
}
