package acceptance_test

import (
	"context"
	"errors"
	"net"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// One server that is listed twice would vote twice, under whatever names.
func TestListedTwice(tt *testing.T) {
	tt.Parallel()
	t := inRealTime(tt, 2)
	urls, clients, addr := t.URLs(), t.Clients(), t.Node(1).Addr()
	for _, again := range []redis.UniversalClient{clients[1], t.Clients()[1]} {
		t.fails(errOf(redlock.New(append(clients, again), unhurried)), redlock.ErrDuplicateNode, addr)
	}
	for _, again := range []string{addr, strings.Replace(addr, "127.0.0.1", "localhost", 1), addr + "/1"} {
		t.fails(errOf(redlock.Open(append(urls, "redis://"+again), unhurried)), redlock.ErrDuplicateNode, addr, strings.TrimSuffix(again, "/1"))
	}
}

// A duplicate that was down at the start is found when it comes up: it has one vote, not two.
func TestDuplicateFoundLater(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		twice, alias := t.Node(0), t.Node(0).Options()
		alias.Addr = "127.0.0.1:99" // its dialer leads to the same node
		twice.Kill()
		l := t.lockerOf(append(t.Clients()[:2], t.owned(redis.NewClient(alias))), time.Second)
		t.fails(errOf(l.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum)
		t.restart(twice)
		t.unlock(t.lock(l, "lock:a")) // two of three: once this one, and the other
		t.Node(1).Kill()
		var err error
		t.eventually("the duplicate is found", func() bool {
			_, err = l.TryLock(t.ctx(), "lock:a")
			return !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrDuplicateNode)
		})
		t.fails(err, redlock.ErrNoQuorum, redlock.ErrDuplicateNode, twice.Addr(), alias.Addr)
	})
}

// Each error, state and event names its node, also where go-redis does not know an address: behind Sentinel.
func TestNodeNames(tt *testing.T) {
	tt.Parallel()
	t := inRealTime(tt, 3) // not in a bubble: these clients sleep with a mutex in their hands
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	behind := redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}, Dialer: refuse, MaxRetries: -1}
	clients := []redis.UniversalClient{
		t.owned(redis.NewFailoverClient(&behind)), t.owned(redis.NewFailoverClient(&behind)),
		t.owned(redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: refuse, DialerRetries: 1})),
	}
	for list, opt := range map[string]redlock.Option{
		"sentinel#1 sentinel#2 127.0.0.1:1": nil, "paris oslo rome": redlock.WithNodeNames("paris", "oslo", "rome"),
	} {
		var w witness
		l := t.lockerOf(clients, long, redlock.WithNodeTimeout(50*time.Millisecond), w.watch(), opt)
		state, err := l.Inspect(t.ctx(), "lock:a") // asks all, and waits for each
		t.fails(err, redlock.ErrNoQuorum)
		t.blames(err, strings.Fields(list)...)
		t.check(slices.Equal(w.nodes(redlock.NodeAdded), blamed(err)), "nodes in events: %v", w.nodes(redlock.NodeAdded))
		for i, name := range strings.Fields(list) {
			t.check(state.Nodes[i].Node == name, "%s is %s in the state", name, state.Nodes[i].Node)
		}
	}
	for what, names := range map[string][]string{
		"1 node names for 3 nodes": {"a"}, "node 2: name is empty": {"a", "", "c"}, `node 3: duplicate node name "a"`: {"a", "b", "a"},
	} {
		t.fails(errOf(redlock.New(clients, redlock.WithNodeNames(names...))), redlock.ErrConfig, what)
		t.fails(errOf(redlock.Open(t.URLs(), redlock.WithNodeNames(names...))), redlock.ErrConfig, what)
	}
	t.fails(errOf(redlock.NewNodes(nil, redlock.WithNodeNames())), redlock.ErrConfig, "provide their own names")
}

// Whoever makes a client keeps it, even its only connection: it works while the Locker does, and after its Close.
func TestClientsStayTheCallers(t *testing.T) {
	onEach(t, func(t *bed) {
		clients := t.clientsWith(func(o *redis.Options) { o.PoolSize = 1 })
		for range 2 {
			l := t.bootstrap(t.lockerOf(clients, long))
			k := t.held(l, "lock:a")
			for _, c := range clients {
				t.check(c.Get(t.ctx(), "lock:a").Val() == k.Value(), "%v does not find the value", c)
			}
			t.ok(l.Close())
			t.nothingLeft() // Close releases what is held
			t.fails(k.Err(), redlock.ErrReleased, redlock.ErrClosed)
		}
	})
}

// A Locker that is closed leaves no goroutine and no connection, whatever has happened to its nodes.
// The test counts the goroutines of the program, and so runs alone.
func TestNothingRunsAfterClose(tt *testing.T) {
	t := inRealTime(tt, 5)
	time.Sleep(50 * time.Millisecond) // the goroutines of earlier tests have ended
	before := runtime.NumGoroutine()
	for _, faults := range []bool{false, true} {
		l := t.bootstrap(t.lockerAt(t.URLs(), long, brisk))
		t.lock(l, "lock:held")
		if faults {
			t.Node(0).Pause()
			t.Node(1).Kill()
		}
		for i := range 10 {
			ctx := t.within(time.Duration(i) * time.Millisecond)
			_, _ = l.Lock(ctx, "lock:held")
			_, _ = l.TryLock(ctx, "lock:other")
		}
		t.ok(l.Close())
	}
	t.Node(0).Resume()
	t.restart(t.Node(1))
	t.eventually("no goroutine is left", func() bool { return runtime.NumGoroutine() <= before })
}
