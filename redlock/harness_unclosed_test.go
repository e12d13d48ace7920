package redlock_test

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// unclosedFixture observes a Locker without referring to it, so that the Locker can be garbage collected. The synctest
// bubble fails if the Locker leaks a goroutine.
type unclosedFixture struct {
	// client records the events. Its Locker is nil.
	*client
	redisClients []*redis.Client
	traffic      []*trafficCounter
}

// trafficCounter counts the network activity of one go-redis client and of Lockers that copy its options.
type trafficCounter struct{ conns, dials, writes atomic.Int64 }

type countedConn struct {
	net.Conn
	traffic   *trafficCounter
	closeOnce sync.Once
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.traffic.writes.Add(1)
	return c.Conn.Write(p)
}

func (c *countedConn) Close() error {
	c.closeOnce.Do(func() { c.traffic.conns.Add(-1) })
	return c.Conn.Close()
}

// instrument changes options so that their connections are counted.
func (t *trafficCounter) instrument(options *redis.Options) *redis.Options {
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		t.dials.Add(1)
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		t.conns.Add(1)
		return &countedConn{Conn: conn, traffic: t}, nil
	}
	return options
}

func (f *fleet) newUnclosedFixture() *unclosedFixture {
	f.audit.mayStayOpen = true
	u := &unclosedFixture{client: &client{fleet: f}}
	for _, n := range f.embedded.Nodes() {
		counted := new(trafficCounter)
		redisClient := redis.NewClient(counted.instrument(n.Options()))
		f.Cleanup(func() { _ = redisClient.Close() })
		u.redisClients = append(u.redisClients, redisClient)
		u.traffic = append(u.traffic, counted)
	}
	return u
}

func (u *unclosedFixture) newLocker(opts ...redlock.Option) *redlock.Locker {
	var clients []redis.UniversalClient
	for _, redisClient := range u.redisClients {
		clients = append(clients, redisClient)
	}
	return u.newLockerOn(clients, opts...)
}

func (u *unclosedFixture) newLockerOn(clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	u.Helper()
	locker, err := redlock.New(clients, u.withEventRecorder(opts)...)
	if err != nil {
		u.Fatal(err)
	}
	return locker
}

func (u *unclosedFixture) closeClients(indexes ...int) {
	for _, redisClient := range selectByIndex(u.redisClients, indexes) {
		u.assertNoError(redisClient.Close())
	}
}

// collectGarbageAndWait collects the garbage, and gives a Locker the time to act on that.
func collectGarbageAndWait() {
	time.Sleep(sec) // A request that a slow node has yet to answer refers to the context of its call.
	collectGarbage()
	time.Sleep(6 * sec)
}

// hasNoTraffic reports whether a node has no connection, and gets neither a dial nor a write for some seconds.
func (u *unclosedFixture) hasNoTraffic(i int) bool {
	t := u.traffic[i]
	before := t.dials.Load() + t.writes.Load()
	time.Sleep(3 * sec)
	return t.conns.Load() == 0 && t.dials.Load()+t.writes.Load() == before
}

func (u *unclosedFixture) assertNoTraffic() {
	u.Helper()
	for i := range u.traffic {
		u.assertTrue(u.hasNoTraffic(i), "node %d is not quiet, with %d connections", i, u.traffic[i].conns.Load())
	}
}

func (u *unclosedFixture) assertOpenAfterGC() {
	u.Helper()
	collectGarbageAndWait()
	u.assertEqual("nodes removed", len(u.events(redlock.NodeRemoved)), 0)
}

// assertNoTimer must be the last use of locker. A remaining timer would notice that the Locker is unreachable and close
// it, which this method detects.
func (u *unclosedFixture) assertNoTimer(locker *redlock.Locker) {
	u.Helper()
	runtime.KeepAlive(locker)
	u.assertOpenAfterGC()
}

func (u *unclosedFixture) assertClosedAfterGC() {
	u.Helper()
	collectGarbageAndWait()
	u.assertEqual("nodes removed", len(u.events(redlock.NodeRemoved)), len(u.traffic))
	u.assertEqual("abandoned", u.events(redlock.ReleaseAbandoned), "[]")
	u.assertNoTraffic()
}

// collectGarbage runs the garbage collector until the cleanups of all unreachable objects have run. They run outside
// the bubble, so simulated time does not wait for them.
func collectGarbage() {
	for range 3 { // A cleanup may make more objects unreachable.
		var ran atomic.Bool
		runtime.AddCleanup(new(*int), ran.Store, true)
		for runtime.GC(); !ran.Load(); {
			runtime.Gosched()
		}
	}
}
