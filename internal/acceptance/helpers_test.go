// Package acceptance_test tests the whole through its public API: clients of
// go-redis, the library, its scripts on Redis, and the faults that a lock on a
// majority has to survive.
//
// Each behaviour is shown on embedded nodes in a bubble of testing/synctest,
// where waiting takes no time and no machine is too busy. Real servers are there
// for what embedded nodes do not know; with REDLOCK_TEST_LONG=1 each behaviour is
// shown on them too.
package acceptance_test

import (
	"context"
	"errors"
	"flag"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/racecrash" // bubbles, and -race
)

const (
	// long is a TTL that no test on real servers lives to see the end of: a key
	// that is gone was deleted.
	long = time.Minute
	// guard is by when everything must have happened. It is there for hangs.
	guard = 20 * time.Second
	// ours matches every key that a test locks.
	ours = "lock:*"
)

// nightly says that there is time for everything.
var nightly = os.Getenv("REDLOCK_TEST_LONG") != ""

// Tests on real servers mostly wait, so more of them run side by side than there
// are processors; and so few that two processors carry them.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil { // files are named from the root of the module
		panic(err)
	}
	_ = flag.Set("test.parallel", "6")
	debug.SetGCPercent(400) // an embedded node makes a Lua machine for each script that it runs
	m.Run()
}

// quiet keeps what go-redis has to say about dead nodes out of the output.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

func init() {
	redis.SetLogger(quiet{})
	// No test asks a name server: what is not in the hosts file does not exist.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no name server")
	}}
}

// onEach runs f on five embedded nodes, and with REDLOCK_TEST_LONG on five real
// servers. Who needs Delay or Cut asks for Proxied.
func onEach(t *testing.T, f func(t *testing.T, fleet *redlocktest.Fleet), opts ...redlocktest.Option) {
	t.Helper()
	t.Run("embedded", func(t *testing.T) { inBubble(t, f, opts...) })
	if nightly {
		t.Run("servers", func(t *testing.T) { f(t, servers(t, 5, opts...)) })
	}
}

// inBubble runs f on five embedded nodes and a clock that moves only when all
// goroutines wait.
func inBubble(t *testing.T, f func(t *testing.T, fleet *redlocktest.Fleet), opts ...redlocktest.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// A bubble in which something goes on for ever would never end.
		watchdog := time.AfterFunc(15*time.Minute, func() { panic(t.Name() + ": runs for ever") })
		t.Cleanup(func() { watchdog.Stop() })
		f(t, redlocktest.New(t, 5, append(opts, redlocktest.Piped())...))
	})
}

// servers are for what embedded nodes do not know: passwords, replicas, signals.
func servers(t *testing.T, n int, opts ...redlocktest.Option) *redlocktest.Fleet {
	t.Helper()
	redlocktest.RequireServer(t)
	return redlocktest.New(t, n, append(opts, redlocktest.Processes())...)
}

// piped says whether the nodes of a fleet have no sockets: they are in a bubble.
func piped(fleet *redlocktest.Fleet) bool { return fleet.Node(0).Options().Dialer != nil }

// newLocker makes a Locker of go-redis clients with their default options.
func newLocker(t *testing.T, fleet *redlocktest.Fleet, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return bootstrapped(t, fleet, newLockerOf(t, fleet.Clients(), ttl, opts...))
}

// openLocker makes a Locker that owns its clients, where there are sockets.
func openLocker(t *testing.T, fleet *redlocktest.Fleet, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	if piped(fleet) {
		return newLocker(t, fleet, ttl, opts...)
	}
	return bootstrapped(t, fleet, openLockerAt(t, fleet.URLs(), ttl, opts...))
}

func newLockerOf(t *testing.T, clients []redis.UniversalClient, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return closing(t)(redlock.New(clients, patient(ttl, opts)...))
}

func openLockerAt(t *testing.T, urls []string, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return closing(t)(redlock.Open(urls, patient(ttl, opts)...))
}

// patient allows for machines that are busy with other things: a node may take as
// long to answer as the TTL allows. And no quarantine is longer than it must be.
func patient(ttl time.Duration, opts []redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithTTL(ttl), redlock.WithNodeTimeout(min(ttl*2/5, 2*time.Second)),
		redlock.WithMinQuarantine(min(ttl, 10*time.Second))}, opts...)
}

// newborn are the fleets that were bootstrapped.
var newborn sync.Map

// bootstrapped does what an operator does with new nodes, before the first
// Locker that a test makes of a fleet is used.
func bootstrapped(t *testing.T, fleet *redlocktest.Fleet, l *redlock.Locker) *redlock.Locker {
	t.Helper()
	if _, done := newborn.LoadOrStore(fleet, true); !done {
		t.Cleanup(func() { newborn.Delete(fleet) })
		bootstrap(t, l)
	}
	return l
}

func bootstrap(t *testing.T, l *redlock.Locker) *redlock.Locker {
	t.Helper()
	err := l.Bootstrap(within(t, guard))
	for range 20 { // a busy machine may keep a node from answering
		if !errors.Is(err, redlock.ErrNoQuorum) {
			break
		}
		time.Sleep(50 * time.Millisecond)
		err = l.Bootstrap(within(t, guard))
	}
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// closing takes what New or Open return.
func closing(t *testing.T) func(*redlock.Locker, error) *redlock.Locker {
	return func(l *redlock.Locker, err error) *redlock.Locker {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// tryLock and lock expect success.
func tryLock(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	k, err := l.TryLock(within(t, guard), name, opts...)
	if err != nil {
		t.Fatalf("TryLock %s: %v", name, err)
	}
	return k
}

func lock(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	k, err := l.Lock(within(t, guard), name, opts...)
	if err != nil {
		t.Fatalf("Lock %s: %v", name, err)
	}
	return k
}

func unlock(t *testing.T, k *redlock.Lock) {
	t.Helper()
	if err := k.Unlock(within(t, guard)); err != nil {
		t.Fatalf("Unlock %s: %v", k.Name(), err)
	}
}

// kinds of failure that a caller has to tell apart.
var kindsOfError = []error{
	redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrNotHeld,
	redlock.ErrClosed, redlock.ErrDuplicateNode, redlock.ErrConfig, context.Canceled, context.DeadlineExceeded,
}

// wantErr wants an error that matches all of kinds and no other.
func wantErr(t *testing.T, what string, err error, kinds ...error) {
	t.Helper()
	for _, kind := range kindsOfError {
		if wanted := slices.Contains(kinds, kind); errors.Is(err, kind) != wanted {
			t.Fatalf("%s: got %q; matches %q: %v, want %v", what, err, kind, !wanted, wanted)
		}
	}
}

// blamed lists the addresses of the nodes that an error names, sorted.
func blamed(err error) []string {
	var nodes []string
	var walk func(error)
	walk = func(err error) {
		switch e := err.(type) { // errors.As would stop at the first
		case *redlock.NodeError:
			nodes = append(nodes, e.Node)
		case interface{ Unwrap() []error }:
			for _, inner := range e.Unwrap() {
				walk(inner)
			}
		case interface{ Unwrap() error }:
			walk(e.Unwrap())
		}
	}
	walk(err)
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// addrs lists the addresses of some nodes, sorted.
func addrs(nodes []*redlocktest.Node) []string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.Addr())
	}
	slices.Sort(list)
	return list
}

// masked are the nodes whose bit is set.
func masked(fleet *redlocktest.Fleet, mask int) (in, out []*redlocktest.Node) {
	for i, n := range fleet.Nodes() {
		if mask&(1<<i) != 0 {
			in = append(in, n)
		} else {
			out = append(out, n)
		}
	}
	return in, out
}

// put sets a key of a stranger.
func put(t *testing.T, n *redlocktest.Node, key, value string, ttl time.Duration) {
	t.Helper()
	if err := n.Client().Set(within(t, guard), key, value, ttl).Err(); err != nil {
		t.Fatal(err)
	}
}

// get returns "" for a missing key.
func get(t *testing.T, n *redlocktest.Node, key string) string {
	t.Helper()
	v, err := n.Client().Get(within(t, guard), key).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		t.Fatalf("GET %s at %s: %v", key, n.Addr(), err)
	}
	return v
}

// left is the remaining time of a key; -1 if it never expires, -2 without key.
func left(t *testing.T, n *redlocktest.Node, key string) time.Duration {
	t.Helper()
	d, err := n.Client().PTTL(within(t, guard), key).Result()
	if err != nil {
		t.Fatalf("PTTL %s at %s: %v", key, n.Addr(), err)
	}
	return d
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(guard); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never happened: %s", what)
		}
	}
}

// nothingLeft wants every key of ours deleted, well before its TTL ends.
func nothingLeft(t *testing.T, fleet *redlocktest.Fleet) {
	t.Helper()
	nothingLeftOf(t, fleet, ours)
}

func nothingLeftOf(t *testing.T, fleet *redlocktest.Fleet, pattern string) {
	t.Helper()
	for end := time.Now().Add(guard); ; time.Sleep(5 * time.Millisecond) {
		keys := fleet.Keys(pattern)
		if len(keys) == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("keys left: %v", keys)
		}
	}
}

// prompt runs f and wants it back within limit. Real servers may be busy: there
// only a hang counts.
func prompt(t *testing.T, fleet *redlocktest.Fleet, what string, limit time.Duration, f func()) {
	t.Helper()
	if !piped(fleet) {
		limit = guard
	}
	began := time.Now()
	f()
	if d := time.Since(began); d > limit {
		t.Errorf("%s took %v, the bound is %v", what, d, limit)
	}
}
