package redlock_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// proxyFixture is a best-effort Locker behind a simulated twemproxy without a timeout. Locks whose names start with
// "hung" are on a separate backend, which can hang and then blocks all later replies on the same connection. The Locker
// reacts by opening lanes: extra connections that each serve one key at a time.
type proxyFixture struct {
	*redlock.Locker
	t      *testing.T
	server *redlocktest.Node
	client *redis.Client
	config proxyConfig
	// recovered is nil unless the server hangs. It is closed when that ends.
	recovered atomic.Pointer[chan struct{}]
}

// proxyConfig configures a proxyFixture.
type proxyConfig struct {
	// passesHandshakes makes a proxy that is known by its refusal of scripts without keys. The keys of the handshake
	// are on the server that can hang.
	passesHandshakes bool
	// wrap, if set, makes the wrapper that the Locker gets in place of the application's client.
	wrap func(*redis.Client) redis.UniversalClient
	// otherNodes is the number of healthy nodes in addition to the proxy.
	otherNodes int
	options    []redlock.Option
}

// keylessScriptSpoiler makes the server refuse scripts without keys.
type keylessScriptSpoiler struct{ net.Conn }

func (c keylessScriptSpoiler) Write(p []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(p, []byte("\r\n$1\r\n0\r\n*"), []byte("\r\n$1\r\n9\r\n*")))
}

func (p *proxyFixture) hangBackend() { p.recovered.Store(new(make(chan struct{}))) }

func (p *proxyFixture) resumeBackend() {
	if recovered := p.recovered.Swap(nil); recovered != nil {
		close(*recovered)
	}
}

func (p *proxyFixture) tap(c redlocktest.Command) redlocktest.Action {
	if !p.config.passesHandshakes && (c.Name() == "INFO" || c.Name() == "HELLO") {
		return redlocktest.Action{Fate: redlocktest.Reset}
	}
	isHungKey := func(word string) bool {
		return strings.HasPrefix(word, "hung") || p.config.passesHandshakes && word == "redlock:epoch"
	}
	recovered := p.recovered.Load()
	if c.Point == redlocktest.BeforeReply && recovered != nil && slices.ContainsFunc(c.Args(), isHungKey) {
		select {
		case <-c.Gone():
		case <-*recovered:
		}
	}
	return redlocktest.Action{}
}

func (p *proxyFixture) mustLock(name string) *redlock.Lock {
	p.t.Helper()
	lock, err := p.TryLock(p.t.Context(), name)
	if err != nil {
		p.t.Fatalf("TryLock(%q): %v", name, err)
	}
	return lock
}

func (p *proxyFixture) mustLockMany(prefix string, count int) (locks []*redlock.Lock) {
	for i := range count {
		locks = append(locks, p.mustLock(fmt.Sprint(prefix, i)))
	}
	return locks
}

func (p *proxyFixture) requireHeld(locks []*redlock.Lock) {
	p.t.Helper()
	for _, lock := range locks {
		if err := lock.Err(); err != nil {
			p.t.Fatalf("the lock %s on a healthy server: %v", lock.Name(), err)
		}
	}
}

// connectionCount returns the number of connections that the Locker has to the proxy.
func (p *proxyFixture) connectionCount() (count int) {
	synctest.Wait()
	info := p.server.Client().Info(p.t.Context(), "clients").Val()
	if _, err := fmt.Sscanf(info, "# Clients\r\nconnected_clients:%d", &count); err != nil {
		p.t.Fatal(err)
	}
	return count - 1
}

// enableLanes stalls one TryLock for a second, so that later requests use lanes. It does not open a lane yet.
func (p *proxyFixture) enableLanes() {
	p.hangBackend()
	time.AfterFunc(time.Second, p.resumeBackend)
	if _, err := p.TryLock(p.t.Context(), "hung-stalled", redlock.Lease(10*time.Second)); err != nil {
		p.t.Fatal(err)
	}
}

func (p *proxyFixture) newClient() *redis.Client {
	options := p.server.Options()
	options.PoolSize = 40
	if dial := options.Dialer; p.config.passesHandshakes {
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return keylessScriptSpoiler{conn}, err
		}
	}
	return redis.NewClient(options)
}

func behindProxy(t *testing.T, test func(*testing.T, *proxyFixture)) { proxyConfig{}.run(t, test) }

func (s proxyConfig) run(t *testing.T, test func(*testing.T, *proxyFixture)) {
	synctest.Test(t, func(t *testing.T) {
		servers := redlocktest.New(t, 1+s.otherNodes, redlocktest.Piped(), redlocktest.Tapped()).Nodes()
		p := &proxyFixture{t: t, server: servers[0], config: s}
		p.server.Tap(p.tap)
		p.client = p.newClient()
		clients := []redis.UniversalClient{p.client}
		if s.wrap != nil {
			clients[0] = s.wrap(p.client)
		}
		for _, server := range servers[1:] {
			clients = append(clients, redis.NewClient(server.Options()))
		}
		for _, client := range clients {
			defer client.Close()
		}
		var err error
		p.Locker, err = redlock.New(clients, append(s.options, redlock.WithBestEffort())...)
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		defer p.resumeBackend()
		test(t, p)
	})
}

// Only names that start with "hung" are on the backend that hangs.
func TestHungServerBehindAProxyCostsOnlyItsOwnLocks(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	test := func(t *testing.T, p *proxyFixture) {
		hung := p.mustLockMany("hung", 20)
		defer runtime.KeepAlive(hung) // A lock that has become garbage is not renewed.
		healthy := p.mustLockMany("healthy", 40)
		p.hangBackend()
		time.Sleep(5 * time.Second)
		for i := range 60 {
			go func() { _, _ = p.TryLock(t.Context(), fmt.Sprint("hung-new", i)) }()
			time.Sleep(time.Second)
			began := time.Now()
			if err := p.mustLock("new").Unlock(t.Context()); err != nil || time.Since(began) > 0 {
				t.Fatalf("a healthy server took %v, and Unlock returned %v", time.Since(began), err)
			}
		}
		p.requireHeld(healthy)
		if hung[0].Err() == nil {
			t.Error("a lock on the hung server is still held")
		}
	}
	t.Run("default options", func(t *testing.T) { behindProxy(t, test) })
	t.Run("no stall timeout", func(t *testing.T) {
		proxyConfig{options: []redlock.Option{redlock.WithNodeTimeout(100 * time.Millisecond)}}.run(t, test)
	})
	t.Run("handshakes hang too", func(t *testing.T) { proxyConfig{passesHandshakes: true}.run(t, test) })
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. Only names that
// start with "hung" are on the backend that hangs.
func TestTryLocksOnAHungServerLeaveLanesForRenewals(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxyFixture) {
		healthy := p.mustLockMany("healthy", 10)
		p.hangBackend()
		for i := range 1000 {
			go func() { _, _ = p.TryLock(t.Context(), fmt.Sprint("hung", i)) }()
			time.Sleep(30 * time.Millisecond)
		}
		p.requireHeld(healthy)
		// A lane has a second connection while it replaces an unresponsive one.
		if count := p.connectionCount(); count > 2*128 {
			t.Errorf("the Locker has %d connections", count)
		}
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. Renewals of 80
// locks on the hung backend must leave a lane for a lock on a healthy backend.
func TestHungHeldLocksLeaveLanesForNewLocks(t *testing.T) {
	proxyConfig{passesHandshakes: true}.run(t, func(t *testing.T, p *proxyFixture) {
		defer runtime.KeepAlive(p.mustLockMany("hung", 80))
		p.hangBackend()
		time.Sleep(8 * time.Second)
		p.mustLock("new")
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. Only names that
// start with "hung" are on the backend that hangs.
func TestLanesCloseAfterTheStall(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxyFixture) {
		held := append(p.mustLockMany("hung", 5), p.mustLockMany("healthy", 5)...)
		before := p.connectionCount()
		p.hangBackend()
		time.AfterFunc(time.Second, p.resumeBackend)
		tried := make(chan error)
		go func() { tried <- errOf(p.TryLock(t.Context(), "hung-stalled", redlock.Lease(5*time.Second))) }()
		time.Sleep(500 * time.Millisecond)
		held = append(held, p.mustLock("during-the-stall"))
		if err := <-tried; err != nil {
			t.Errorf("the stall was not waited out: %v", err)
		}
		time.Sleep(time.Minute)
		p.requireHeld(held)
		if after := p.connectionCount(); after > before {
			t.Errorf("the Locker has %d connections, and had %d before the stall", after, before)
		}
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. Idle lanes must
// close.
func TestLanesEndWithoutFurtherRequests(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxyFixture) {
		p.enableLanes()
		before := p.connectionCount()
		_ = p.mustLock("healthy").Unlock(t.Context())
		if p.connectionCount() == before {
			t.Fatal("no lane was made")
		}
		time.Sleep(time.Minute)
		if after := p.connectionCount(); after > before {
			t.Errorf("the Locker has %d connections, and had %d without lanes", after, before)
		}
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. Sequential calls
// need only one.
func TestLanesAreReused(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxyFixture) {
		p.enableLanes()
		before := p.connectionCount()
		for i := range 20 {
			_ = p.mustLock(fmt.Sprint("healthy", i)).Unlock(t.Context())
			synctest.Wait()
		}
		if added := p.connectionCount() - before; added != 1 {
			t.Errorf("one caller has got %d lanes", added)
		}
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls.
func TestRequestsForOneKeyShareALane(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxyFixture) {
		p.enableLanes()
		before := p.connectionCount()
		p.hangBackend()
		for range 10 {
			go func() { _, _ = p.TryLock(t.Context(), "hung") }()
			time.Sleep(10 * time.Millisecond)
		}
		if added := p.connectionCount() - before; added != 1 {
			t.Errorf("one key has got %d lanes", added)
		}
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. The backend
// executes the acquire but withholds the reply, so the last call succeeds only if the one-hour key was released.
func TestLaneRepeatsItsReleaseWhenTheServerIsBack(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxyFixture) {
		p.enableLanes()
		p.hangBackend()
		if _, err := p.TryLock(t.Context(), "hung", redlock.Lease(time.Hour)); err == nil {
			t.Fatal("a server that hangs has granted a lock")
		}
		time.Sleep(time.Minute)
		p.resumeBackend()
		time.Sleep(2 * time.Second)
		p.mustLock("hung")
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. The two other
// nodes grant the locks. Detach sends no release, but the lanes must still close.
func TestLanesOfDetachedLocksClose(t *testing.T) {
	proxyConfig{otherNodes: 2}.run(t, func(t *testing.T, p *proxyFixture) {
		p.hangBackend()
		for i := range 20 {
			if _, err := p.mustLock(fmt.Sprint("hung", i)).Detach(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute)
		if count := p.connectionCount(); count > 2 {
			t.Errorf("the Locker has %d connections", count)
		}
	})
}

// embedClient makes the usual wrapper, around a client with the hook that an application needs to use twemproxy at all.
func embedClient(client *redis.Client) redis.UniversalClient {
	goredis.OmitHelloOn(client)
	return struct{ *redis.Client }{client}
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. The application's
// pool has 40 connections, fewer than there are locks on the hung backend.
func TestLanesDoNotExhaustTheApplicationsPool(t *testing.T) {
	proxyConfig{passesHandshakes: true, wrap: embedClient}.run(t, func(t *testing.T, p *proxyFixture) {
		defer runtime.KeepAlive(p.mustLockMany("hung", 60))
		p.hangBackend()
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			began := time.Now()
			if err := p.client.Exists(t.Context(), "healthy").Err(); err != nil || time.Since(began) > 0 {
				t.Fatalf("a command of the application took %v, and returned %v", time.Since(began), err)
			}
		}
	})
}

// Lanes are extra connections, each for one key at a time, that a Locker opens after a proxy stalls. A stall of a plain
// server must not open any.
func TestOneServerGetsNoLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := redlocktest.New(t, 1, redlocktest.Piped()).Node(0)
		client := redis.NewClient(server.Options())
		defer client.Close()
		locker, err := redlock.NewUniversal(client, redlock.WithBestEffort())
		if err != nil {
			t.Fatal(err)
		}
		defer locker.Close()
		p := &proxyFixture{Locker: locker, t: t, server: server}
		server.Pause()
		time.AfterFunc(time.Second, server.Resume)
		p.mustLock("stalled")
		before := p.connectionCount()
		p.mustLock("later")
		if added := p.connectionCount() - before; added > 0 {
			t.Errorf("the Locker has made %d connections", added)
		}
	})
}

func TestCloseDisconnectsFromAFrozenProxy(t *testing.T) {
	proxyConfig{otherNodes: 2}.run(t, func(t *testing.T, p *proxyFixture) {
		p.enableLanes()
		p.server.Pause()
		for i := range 200 {
			if err := p.mustLock(fmt.Sprint("healthy", i)).Unlock(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		_ = p.Close()
		p.server.Resume()
		if count := p.connectionCount(); count > 0 {
			t.Errorf("the closed Locker has %d connections", count)
		}
	})
}

// Lanes (extra connections to a proxy) open and close during an outage, which must not cause additional NodeDown or
// NodeUp events.
func TestProxyThatFreezesWhileLanesAreInUseIsReportedOnce(t *testing.T) {
	var downs, ups atomic.Int32
	observe := func(_ context.Context, event redlock.Event) {
		switch event.Kind {
		case redlock.NodeDown:
			downs.Add(1)
		case redlock.NodeUp:
			ups.Add(1)
		}
	}
	proxyConfig{options: []redlock.Option{redlock.WithObserver(observe)}}.run(t, func(t *testing.T, p *proxyFixture) {
		p.enableLanes()
		defer runtime.KeepAlive(p.mustLockMany("held", 5))
		upsBefore := ups.Load()
		p.server.Pause()
		for i := range 10 {
			_, _ = p.TryLock(t.Context(), fmt.Sprint("frozen", i))
		}
		time.Sleep(time.Minute)
		if early := ups.Load() - upsBefore; early > 0 {
			t.Errorf("got %d NodeUp while the proxy was frozen", early)
		}
		p.server.Resume()
		time.Sleep(10 * time.Second)
		if downs.Load() != 1 || ups.Load() != upsBefore+1 {
			t.Errorf("got %d NodeDown and %d NodeUp, want one of each", downs.Load(), ups.Load()-upsBefore)
		}
	})
}
