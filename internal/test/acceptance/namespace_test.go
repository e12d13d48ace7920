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
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var inShop = redlock.WithNamespace("shop:")

// A user with the patterns ~shop:* &shop:* gets every kind of lock, and the servers deny that user nothing. The
// eviction policy and the lowered MaxTTL make the library write the keys that it needs only then.
func TestNamespaceNeedsOnlyItsOwnPatterns(t *testing.T) {
	onServers(t, 3, func(t *bed) {
		_, commands, _ := strings.Cut(leastPrivilege, "&redlock:* ")
		t.doAll(t.Nodes(), words("ACL SETUSER shop on >secret ~shop:* &shop:* "+commands)...)
		urls := t.urlsOf("shop:secret@")
		t.everyLocker = []redlock.Option{inShop}

		t.ok(t.useEverything(urls))
		t.check(t.handsOver(urls, 10), "a lock is not handed over")
		l := t.lockerAt(urls, userTTL)
		t.useReadersPermitsAndSets(l)
		t.ok(l.Ready(t.ctx()))
		t.ok(errOf(l.SetMaxTTL(t.ctx(), 2*userTTL)))
		t.ok(errOf(l.SetMaxTTL(t.ctx(), userTTL)))
		t.check(len(t.on("shop:"+keyspace.TTLs)) > 0, "no record of the lowered MaxTTL: %v", t.Keys("*"))
		t.doAll(t.Nodes(), "DEL", "shop:"+keyspace.TTLs) // The quarantine below would be twice as long.
		t.ok(l.Close())
		t.ok(t.catchesUp(urls))

		for _, n := range t.Nodes() {
			denials, err := n.Client().Do(t.ctx(), "ACL", "LOG").Slice()
			t.check(err == nil && len(denials) == 0, "denied on %s: %v, %v", n.Addr(), denials, err)
		}
		t.check(len(t.on("shop:"+keyspace.Evictions)) == 3, "keys: %v", t.Keys("*"))
	}, redlocktest.Args("--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"))
}

// useReadersPermitsAndSets takes the kinds of locks that have keys of their own.
func (t *bed) useReadersPermitsAndSets(l *redlock.Locker) {
	first := t.got(l.RLock(t.ctx(), "shared"))
	second := t.got(l.TryRLock(t.ctx(), "shared"))
	t.ok(first.Extend(t.ctx()))
	list, err := l.List(t.ctx(), "")
	t.check(err == nil && len(list) == 1 && list[0].Name == "shared" && len(list[0].Readers) == 2, "List: %+v, %v", list, err)
	t.unlock(first, second)

	// The nodes keep a list of free slots only for a large semaphore.
	for _, permits := range []int{2, 101} {
		semaphore := l.Semaphore(fmt.Sprint("pool", permits), permits)
		others, err := multilock.Permits(semaphore, permits-1).Lock(t.ctx())
		t.ok(err)
		last := t.got(semaphore.Acquire(t.ctx()))
		time.AfterFunc(100*time.Millisecond, func() { _ = last.Unlock(context.Background()) })
		t.unlock(t.got(semaphore.Acquire(t.ctx())))
		t.ok(others.Unlock(t.ctx()))
	}

	term, err := leader.New(l, "scheduler", "a").Campaign(t.ctx())
	t.ok(err)
	t.ok(term.Resign(t.ctx()))
}

// Two teams on the same servers have their own locks, number of nodes and MaxTTL.
func TestNamespacesShareNothing(t *testing.T) {
	onEach(t, func(t *bed) {
		plain := t.locker(5 * time.Second)
		plainLock := t.try(plain, "lock:a")
		shop := t.bootstrap(t.lockerOf(t.Clients()[:3], long, inShop))
		shopLock := t.try(shop, "lock:a")
		t.check(shopLock.Token() > 0 && shopLock.Name() == "lock:a", "%q has the token %d", shopLock.Name(), shopLock.Token())
		t.check(plain.MaxTTL() < long && shop.MaxTTL() == long, "the MaxTTLs are %v and %v", plain.MaxTTL(), shop.MaxTTL())

		// Advice must not lead an operator to the other team's fleet.
		t.fails(errOf(redlock.New(t.Clients(), inShop, unhurried)), redlock.ErrConfig, "follow docs/operations.md#changing-nodes")
		t.fails(errOf(shop.TryLock(t.ctx(), "redlock:epoch")), redlock.ErrConfig, "reserved for internal use")

		t.doAll(t.Nodes(), "DEL", "shop:"+keyspace.Epoch)
		t.fails(errOf(shop.TryLock(t.ctx(), "lock:b")), redlock.ErrNoQuorum, "quarantine")
		t.unlock(t.try(plain, "lock:b"), plainLock)
	})
}

// Clients that reach one key by a namespace and by a key prefix exclude each other, also as readers: each side
// knows only its own readers, and would free the key when the last of them leaves.
func TestNamespaceAndKeyPrefixExcludeEachOther(t *testing.T) {
	onEach(t, func(t *bed) {
		lockers := []*redlock.Locker{
			t.locker(waitTTL, redlock.WithKeyPrefix("shop:lock:")),
			t.bootstrap(t.lockerOf(t.Clients(), waitTTL, inShop, redlock.WithKeyPrefix("lock:"))),
			t.bootstrap(t.lockerOf(t.Clients(), waitTTL, redlock.WithNamespace("shop:lock:"))),
		}
		for i, holder := range lockers {
			other := lockers[(i+1)%len(lockers)]
			for _, take := range []func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error){holder.Lock, holder.RLock} {
				held := t.got(take(t.ctx(), "a"))
				t.eventually("all nodes have the key", func() bool { return len(t.on("shop:lock:a")) == t.Len() })
				t.fails(errOf(other.TryLock(t.ctx(), "a")), redlock.ErrHeld)
				t.fails(errOf(other.TryRLock(t.ctx(), "a")), redlock.ErrHeld)
				state, err := other.Inspect(t.ctx(), "a")
				t.check(err == nil && state.Held, "Inspect: %+v, %v", state, err)
				if state.Value != held.Value() {
					t.fails(errOf(other.Resume(t.ctx(), "a", state.Value)), redlock.ErrConfig, "invalid lock value")
				}

				time.AfterFunc(100*time.Millisecond, func() { _ = held.Unlock(context.Background()) })
				t.unlock(t.got(other.RLock(t.ctx(), "a")))
			}
		}
	})
}

// A reader that has queued behind a writer joins the readers of its namespace when that writer dies. No
// message says so: the reader has to recognise the marker in the reply to a poll.
func TestWaitingReaderKnowsTheMarkerOfItsNamespace(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		t.everyLocker = []redlock.Option{inShop}
		held := t.got(t.locker(long).RLock(t.ctx(), "a"))
		var writerIsDead atomic.Bool
		writerClients := t.clientsWith(func(o *redis.Options) { o.Dialer = muteWhen(&writerIsDead, o.Dialer) })
		go t.lockerOf(writerClients, long).Lock(t.ctx(), "a")
		time.Sleep(500 * time.Millisecond)
		reader := t.locker(long)
		t.fails(errOf(reader.TryRLock(t.ctx(), "a")), redlock.ErrHeld)
		writerIsDead.Store(true)
		t.prompt(5*time.Second, func() { t.unlock(t.got(reader.RLock(t.ctx(), "a")), held) })
	})
}

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// muteWhen returns a dialer whose connections discard what is written while muted is set.
func muteWhen(muted *atomic.Bool, dial dialer) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return mutedConn{Conn: conn, muted: muted}, err
	}
}

type mutedConn struct {
	net.Conn
	muted *atomic.Bool
}

func (c mutedConn) Write(p []byte) (int, error) {
	if c.muted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}
