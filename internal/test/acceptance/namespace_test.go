package acceptance_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var withShopNamespace = redlock.WithNamespace("shop:")

// A user with the patterns ~shop:* &shop:* can use every kind of lock without ACL denials. The test sets an eviction
// policy and lowers the MaxTTL, because the library writes some keys only in those cases.
func TestNamespaceNeedsOnlyItsOwnPatterns(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		_, commands, _ := strings.Cut(leastPrivilege, "&redlock:* ")
		t.runCommandOnAll(t.Nodes(), splitCommand("ACL SETUSER shop on >secret ~shop:* &shop:* "+commands)...)
		urls := t.urlsWithCredentials("shop:secret@")
		t.defaultOptions = []redlock.Option{withShopNamespace}

		require.NoError(t, t.runBasicOperations(urls))
		t.assertTrue(t.observesHandoff(urls, handoffAttempts), "no lock was handed off")
		locker := t.lockerFromURLs(urls, aclTTL)
		t.useReadersPermitsAndMultiLocks(locker)
		require.NoError(t, locker.Ready(t.ctx()))
		require.NoError(t, errOf(locker.SetMaxTTL(t.ctx(), 2*aclTTL)))
		require.NoError(t, errOf(locker.SetMaxTTL(t.ctx(), aclTTL)))
		t.assertTrue(len(t.nodesWithKey("shop:"+keyspace.TTLs)) > 0, "no record of the lowered MaxTTL: %v", t.Keys("*"))
		t.runCommandOnAll(t.Nodes(), "DEL", "shop:"+keyspace.TTLs) // The quarantine below would be twice as long.
		require.NoError(t, locker.Close())
		require.NoError(t, t.flushAndCatchUp(urls))

		for _, n := range t.Nodes() {
			denials, err := n.Client().Do(t.ctx(), "ACL", "LOG").Slice()
			t.assertTrue(err == nil && len(denials) == 0, "denied on %s: %v, %v", n.Addr(), denials, err)
		}
		t.assertTrue(len(t.nodesWithKey("shop:"+keyspace.Evictions)) == 3, "keys: %v", t.Keys("*"))
	}, redlocktest.Args("--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"))
}

// useReadersPermitsAndMultiLocks exercises the kinds of locks that need additional keys.
func (t *fixture) useReadersPermitsAndMultiLocks(locker *redlock.Locker) {
	first := t.mustLock(locker.RLock(t.ctx(), "shared"))
	second := t.mustLock(locker.TryRLock(t.ctx(), "shared"))
	require.NoError(t, first.Extend(t.ctx()))
	list, err := locker.List(t.ctx(), "")
	t.assertTrue(err == nil && len(list) == 1 && list[0].Name == "shared" && len(list[0].Readers) == 2,
		"List: %+v, %v", list, err)
	t.mustUnlock(first, second)

	// The nodes keep a list of free slots only for a large semaphore.
	for _, permits := range []int{2, 101} {
		semaphore := locker.Semaphore(fmt.Sprint("pool", permits), permits)
		others, err := multilock.Permits(semaphore, permits-1).Lock(t.ctx())
		require.NoError(t, err)
		last := t.mustLock(semaphore.Acquire(t.ctx()))
		time.AfterFunc(100*time.Millisecond, func() { _ = last.Unlock(context.Background()) })
		t.mustUnlock(t.mustLock(semaphore.Acquire(t.ctx())))
		require.NoError(t, others.Unlock(t.ctx()))
	}

	term, err := leader.New(locker, "scheduler", "a").Campaign(t.ctx())
	require.NoError(t, err)
	require.NoError(t, term.Resign(t.ctx()))
}

// Two teams on the same servers have their own locks, number of nodes and MaxTTL.
func TestNamespacesShareNothing(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		plain := t.newLocker(5 * time.Second)
		plainLock := t.mustTryAcquire(plain, "lock:a")
		shop := t.mustBootstrap(t.lockerFromClients(t.Clients()[:3], minuteTTL, withShopNamespace))
		shopLock := t.mustTryAcquire(shop, "lock:a")
		t.assertTrue(shopLock.Token() > 0 && shopLock.Name() == "lock:a",
			"%q has the token %d", shopLock.Name(), shopLock.Token())
		t.assertTrue(plain.MaxTTL() < minuteTTL && shop.MaxTTL() == minuteTTL,
			"the MaxTTLs are %v and %v", plain.MaxTTL(), shop.MaxTTL())

		// The advice in an error must not direct an operator to the other team's fleet.
		t.requireErrorMatches(errOf(redlock.New(t.Clients(), withShopNamespace, withLongNodeTimeout)),
			redlock.ErrConfig, "follow docs/operations.md#changing-nodes")
		t.requireErrorMatches(errOf(shop.TryLock(t.ctx(), "redlock:epoch")), redlock.ErrConfig, "reserved for internal use")

		t.runCommandOnAll(t.Nodes(), "DEL", "shop:"+keyspace.Epoch)
		t.requireErrorMatches(errOf(shop.TryLock(t.ctx(), "lock:b")), redlock.ErrNoQuorum, "quarantine")
		t.mustUnlock(t.mustTryAcquire(plain, "lock:b"), plainLock)
	})
}

// Clients that reach the same key through a namespace and through a key prefix exclude each other, even as readers.
// Each side tracks only its own readers, and would delete the key when the last of them unlocks.
func TestNamespaceAndKeyPrefixExcludeEachOther(t *testing.T) {
	runOnFiveNodes(t, func(t *fixture) {
		lockers := []*redlock.Locker{
			t.newLocker(waiterTTL, redlock.WithKeyPrefix("shop:lock:")),
			t.mustBootstrap(t.lockerFromClients(t.Clients(), waiterTTL, withShopNamespace, redlock.WithKeyPrefix("lock:"))),
			t.mustBootstrap(t.lockerFromClients(t.Clients(), waiterTTL, redlock.WithNamespace("shop:lock:"))),
		}
		for i, holder := range lockers {
			other := lockers[(i+1)%len(lockers)]
			for _, take := range []func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error){holder.Lock, holder.RLock} {
				held := t.mustLock(take(t.ctx(), "a"))
				require.Eventually(t, hangTimeout, "all nodes have the key", func() bool {
					return len(t.nodesWithKey("shop:lock:a")) == t.Len()
				})
				t.requireErrorMatches(errOf(other.TryLock(t.ctx(), "a")), redlock.ErrHeld)
				t.requireErrorMatches(errOf(other.TryRLock(t.ctx(), "a")), redlock.ErrHeld)
				state, err := other.Inspect(t.ctx(), "a")
				t.assertTrue(err == nil && state.Held, "Inspect: %+v, %v", state, err)
				if state.Value != held.Value() {
					t.requireErrorMatches(errOf(other.Resume(t.ctx(), "a", state.Value)),
						redlock.ErrConfig, "invalid lock value")
				}

				time.AfterFunc(100*time.Millisecond, func() { _ = held.Unlock(context.Background()) })
				t.mustUnlock(t.mustLock(other.RLock(t.ctx(), "a")))
			}
		}
	})
}

// A reader queued behind a writer joins the readers of its namespace when that writer dies. It gets no message,
// so it has to recognise its namespace's marker (the value of a shared lock's key) in the reply to a poll.
func TestWaitingReaderKnowsTheMarkerOfItsNamespace(t *testing.T) {
	t.Parallel()
	runOnFiveSimulatedNodes(t, func(t *fixture) {
		t.defaultOptions = []redlock.Option{withShopNamespace}
		held := t.mustLock(t.newLocker(minuteTTL).RLock(t.ctx(), "a"))
		var writerIsDead atomic.Bool
		writerClients := t.clientsWith(func(o *redis.Options) { o.Dialer = dropWritesWhen(&writerIsDead, o.Dialer) })
		go t.lockerFromClients(writerClients, minuteTTL).Lock(t.ctx(), "a")
		time.Sleep(500 * time.Millisecond)
		reader := t.newLocker(minuteTTL)
		t.requireErrorMatches(errOf(reader.TryRLock(t.ctx(), "a")), redlock.ErrHeld)
		writerIsDead.Store(true)
		t.assertReturnsWithin(5*time.Second, func() { t.mustUnlock(t.mustLock(reader.RLock(t.ctx(), "a")), held) })
	})
}

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// dropWritesWhen returns a dialer whose connections discard what is written while muted is set.
func dropWritesWhen(muted *atomic.Bool, dial dialer) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return writeDroppingConn{Conn: conn, muted: muted}, err
	}
}

type writeDroppingConn struct {
	net.Conn
	muted *atomic.Bool
}

func (c writeDroppingConn) Write(p []byte) (int, error) {
	if c.muted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}
