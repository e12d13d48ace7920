package acceptance_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// noDeadlineConn ignores deadlines, as the connections of some tunnels do.
type noDeadlineConn struct{ net.Conn }

func (noDeadlineConn) SetDeadline(time.Time) error      { return nil }
func (noDeadlineConn) SetReadDeadline(time.Time) error  { return nil }
func (noDeadlineConn) SetWriteDeadline(time.Time) error { return nil }

func ignoreDeadlines(o *redis.Options) {
	dial := o.Dialer
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		return noDeadlineConn{c}, err
	}
}

// A hung node delays no call by more than the node timeout, regardless of the client's own timeouts. When the node
// resumes, it may execute an acquire after its rollback, with the full TTL. The Locker must delete that key.
func TestHungNodes(t *testing.T) {
	t.Parallel()
	// These connections may deliver an acquire even later, so its key may remain until it expires.
	t.Run("connections without deadlines", func(t *testing.T) {
		runInBubbleAndOnServers(t, func(t *fixture) {
			t.runHungNodesScenario(t.lockerFromClients(t.clientsWith(ignoreDeadlines), minuteTTL, withShortNodeTimeout))
		})
	})
	// Open needs real sockets, so this case checks only the results and the cleanup. The other cases check the time
	// limits in a bubble, and the tests of package address check the timeouts that Open sets.
	t.Run("clients of Open", func(t *testing.T) {
		runOnServers(t, 5, func(t *fixture) {
			t.runHungNodesScenario(t.lockerFromURLs(t.URLs(), minuteTTL, withShortNodeTimeout))
			t.waitForNoLockKeys()
		})
	})
	for _, pool := range []int{0, 1} { // Zero selects the default pool size.
		runOnFiveSimulatedNodes(t, func(t *fixture) {
			t.runHungNodesScenario(t.lockerFromClients(t.clientsWith(func(o *redis.Options) { o.PoolSize = pool }), minuteTTL, withShortNodeTimeout))
			t.waitForNoLockKeys()
		})
	}
}

// runHungNodesScenario pauses two of five nodes, and checks that calls succeed within the node timeout. It pauses a
// third, and checks that calls fail just as quickly. Finally it resumes the nodes and waits until they all grant locks.
func (t *fixture) runHungNodesScenario(locker *redlock.Locker) {
	t.mustBootstrap(locker)
	ctx := t.Context()
	x, y := t.mustAcquireOnAllNodes(locker, "lock:x"), t.mustAcquireOnAllNodes(locker, "lock:y")
	forEach(t.Nodes()[:2], (*server).Pause)
	for i := range 4 { // Four iterations are more than enough to mark a node as down.
		t.assertReturnsWithin(nodeTimeout, func() { t.mustUnlock(t.mustTryAcquire(locker, fmt.Sprint("lock:won:", i))) })
		t.assertReturnsWithin(nodeTimeout, func() { require.NoError(t, x.Extend(ctx)) })
	}
	t.assertReturnsWithin(nodeTimeout, func() { t.mustUnlock(x) })
	t.Node(2).Pause()
	for i := range 4 {
		t.assertReturnsWithin(nodeTimeout, func() {
			t.requireErrorMatches(errOf(locker.TryLock(ctx, fmt.Sprint("lock:lost:", i))), redlock.ErrNoQuorum)
		})
	}
	_, err := locker.TryLock(ctx, "lock:z")
	if !t.inBubble {
		// On a busy machine this process may stall, and the Locker then tries the nodes again.
		require.Eventually(t, hangTimeout, "a node is marked as down", func() bool {
			_, err = locker.TryLock(ctx, "lock:z")
			return strings.Contains(fmt.Sprint(err), "marked as down")
		})
	}
	t.requireErrorMatches(err, redlock.ErrNoQuorum, "marked as down since")
	t.assertFailedNodes(err, t.Node(0).Addr(), t.Node(1).Addr(), t.Node(2).Addr())
	t.assertReturnsWithin(nodeTimeout, func() { t.requireErrorMatches(y.Unlock(ctx), redlock.ErrNoQuorum) })
	time.Sleep(nodeTimeout) // Let the first retry of the release fail too.
	forEach(t.Nodes(), (*server).Resume)
	t.waitForAllNodesToGrant(locker, "lock:x")
	t.waitForAllNodesToGrant(locker, "lock:y")
}

// Lock keeps waiting while there is no quorum, even if the nodes were down when the Locker was created. Nodes that
// restart, one at a time or together, all vote again.
func TestRestarts(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		forEach(t.Nodes(), (*server).Kill)
		locker := t.lockerFromClients(t.Clients(), 2*time.Second) // The nodes are not bootstrapped.
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:b")), redlock.ErrNoQuorum)
		results := t.startWaiters("lock:a", locker)
		forEach(t.Nodes()[:2], t.restart)
		// Two of five nodes are not a quorum.
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:c")), redlock.ErrNoQuorum)
		forEach(t.Nodes()[2:], t.restart)
		result := <-results
		t.mustUnlock(t.mustLock(result.lock, result.err))
		t.waitForAllNodesToGrant(locker, "lock:all")
		for i, n := range t.Nodes() {
			t.restart(n)
			t.mustUnlock(t.mustAcquire(locker, fmt.Sprint("lock:", i)))
		}
		forEach(t.Nodes(), t.restart)
		t.waitForAllNodesToGrant(locker, "lock:all")
	})
}

// A server that cannot vote, such as a replica, fails the constructor only if the remaining nodes are not a quorum. It
// votes again after it is promoted.
func TestReplicasListedAsNodes(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		first, second := t.Node(1), t.Node(2)
		host, port, _ := strings.Cut(t.Node(0).Addr(), ":")
		const ttl = 2 * time.Second // The promoted node has to wait out a quarantine.
		t.newLocker(ttl)
		t.runCommand(first, "REPLICAOF", host, port)
		var recorder eventRecorder
		locker := t.lockerFromURLs(t.URLs(), ttl, recorder.observer())
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		require.Eventually(t, hangTimeout, "a node is down", func() bool {
			return len(recorder.ofKind(redlock.NodeDown)) > 0
		})
		t.requireErrorMatches(recorder.ofKind(redlock.NodeDown)[0].Err, "replica")

		t.runCommand(second, "REPLICAOF", host, port)
		t.requireErrorMatches(errOf(redlock.New(t.Clients(), withLongNodeTimeout)),
			redlock.ErrConfig, "replica", first.Addr(), second.Addr())
		t.requireErrorMatches(errOf(redlock.Open(t.URLs(), withLongNodeTimeout)), redlock.ErrConfig)

		t.runCommand(first, "REPLICAOF", "NO", "ONE")
		require.Eventually(t, hangTimeout, "the promoted node votes", func() bool {
			lock, err := locker.TryLock(t.ctx(), "lock:a")
			return err == nil && lock.Unlock(t.ctx()) == nil
		})
	})
}
