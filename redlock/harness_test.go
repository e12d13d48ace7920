package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/internal/keyspace"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	_ "github.com/quorumlock/redlock/internal/test/nodns"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // The tests make many small fleets, which are garbage soon.
	logging.Disable()       // go-redis would log a line for each connection, and bury a failure.
	m.Run()
}

// Most tests choose a kind of fleet and receive a client, which combines a Locker, the fleet and the assertions:
//
//	modelNodes(5).run(t, func(c *client) { ... })     // Go models without Pub/Sub, for exact timing
//	embeddedNodes(3).run(t, func(c *client) { ... })  // embedded servers with the real scripts and wait queues
//
// Tests run in a synctest bubble, so time advances only when all goroutines are blocked. Node i has a one-way latency
// of i+1 ms. Helpers use the lock name "x" unless they take a name. Times are measured on the fleet's stopwatch.
//
// A round is one acquire request to all nodes. A tie is a round in which concurrent clients split the votes. A slot is
// the key of one semaphore permit. R1, R2 and so on refer to docs/internals/rules.md.

const (
	ms  = time.Millisecond
	sec = time.Second
	// These are the library's defaults and the values derived from them.
	defaultTTL        = 10 * sec
	defaultValidity   = defaultTTL - 102*ms // The drift allowance is 1% plus 2 ms.
	renewalInterval   = 3300 * ms           // This is a third of the TTL, rounded down to a multiple of 50 ms.
	heartbeatInterval = sec                 // A queued waiter polls at this interval.
	nodeTimeout       = 250 * ms

	// foreignValue is the lock value of a client outside the test, such as another library.
	foreignValue = "somebody-else"
	// noExpiry is the TTL of a key that never expires.
	noExpiry time.Duration = 0
)

// These constants name node indexes in calls of helpers. Addresses count from 1, so node0 is "node1:6379" in errors.
const (
	node0 = iota
	node1
	node2
	node3
	node4
)

var (
	background = context.Background()
	errCustom  = errors.New("the caller's own reason")
)

// fleetConfig describes the nodes of a test and the options of its first Locker.
type fleetConfig struct {
	nodeCount     int
	opts          []redlock.Option
	embedded      bool
	skipBootstrap bool
}

func modelNodes(n int, opts ...redlock.Option) fleetConfig {
	return fleetConfig{nodeCount: n, opts: opts}
}
func embeddedNodes(n int, opts ...redlock.Option) fleetConfig {
	return fleetConfig{nodeCount: n, opts: opts, embedded: true}
}

// run calls f in a synctest bubble. All goroutines must exit once f has returned and the Lockers are closed.
func (s fleetConfig) run(t *testing.T, f func(c *client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		watchdog := time.AfterFunc(4*time.Hour, func() { panic(t.Name() + ": the test hangs") })
		t.Cleanup(func() { watchdog.Stop() })
		nodes := &fleet{T: t}
		t.Cleanup(nodes.auditClosed) // This runs after the cleanups that close the Lockers.
		f(s.populate(nodes))
	})
}

// subtest is like run, but creates a subtest.
func (s fleetConfig) subtest(t *testing.T, name string, f func(c *client)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { s.run(t, f) })
}

// forEachCase runs f as a subtest for each table entry, each time on a new fleet.
func forEachCase[T any](t *testing.T, s fleetConfig, table map[string]T, f func(c *client, row T)) {
	t.Helper()
	for name, row := range table {
		s.subtest(t, name, func(c *client) { f(c, row) })
	}
}

// forEachValue is like forEachCase, but names each subtest after its value.
func forEachValue[T any](t *testing.T, s fleetConfig, values []T, f func(c *client, value T)) {
	t.Helper()
	for _, value := range values {
		s.subtest(t, fmt.Sprint(value), func(c *client) { f(c, value) })
	}
}

// timeSteps returns n offsets that are step apart. Each is 1 ns late, so that it never coincides with a reply.
func timeSteps(n int, step time.Duration) (moments []time.Duration) {
	for i := range n {
		moments = append(moments, time.Duration(i)*step+1)
	}
	return moments
}

// fleet holds the nodes and clients of a test, and a stopwatch. Methods that take node indexes apply to all nodes if
// the list is nil.
type fleet struct {
	*testing.T
	servers        []keyStore
	models         []*modelServer     // Only modelNodes sets this.
	embedded       *redlocktest.Fleet // This is nil with modelNodes.
	clients        []*client
	stopwatchStart time.Time
	audit          eventAudit
	// connectsLazily makes creating a Locker take no time, so that a scenario can do it in the middle of an action.
	connectsLazily bool

	mu       sync.Mutex
	acquired []*redlock.Lock
}

// build creates a fleet and returns its first client, without starting a bubble.
func (s fleetConfig) build(t *testing.T) *client { return s.populate(&fleet{T: t}) }

// populate gives an empty fleet its nodes and its first Locker.
func (s fleetConfig) populate(f *fleet) *client {
	if s.embedded {
		f.startEmbeddedServers(s)
	}
	for i := len(f.servers); i < s.nodeCount; i++ {
		m := newModelServer(i)
		m.bootstrap()
		f.models = append(f.models, m)
		f.servers = append(f.servers, m)
	}
	defer f.resetStopwatch()
	return f.newClient(s.opts...)
}

func (f *fleet) startEmbeddedServers(s fleetConfig) {
	f.embedded = redlocktest.New(f.T, s.nodeCount, redlocktest.Piped())
	if !s.skipBootstrap {
		operator := f.newDirectClient()
		f.assertNoError(operator.Bootstrap(background))
		f.assertNoError(operator.Close())
	}
	for i, n := range f.embedded.Nodes() {
		n.Delay(time.Duration(i+1) * ms)
		f.servers = append(f.servers, embeddedServer{n})
	}
}

func (f *fleet) majority() int { return quorum.Majority(len(f.servers)) }

// selectByIndex returns the elements at the given indexes, or all elements if the list is nil.
func selectByIndex[T any](all []T, indexes []int) (picked []T) {
	if indexes == nil {
		return all
	}
	for _, i := range indexes {
		picked = append(picked, all[i])
	}
	return picked
}

// plantForeignLock sets "x" to foreignValue on the given nodes, with a TTL of d.
func (f *fleet) plantForeignLock(d time.Duration, indexes ...int) {
	for _, s := range selectByIndex(f.servers, indexes) {
		s.put("x", foreignValue, d)
	}
}

// deleteKey deletes a key on the given nodes without notifying waiters or holders.
func (f *fleet) deleteKey(key string, indexes ...int) {
	for _, s := range selectByIndex(f.servers, indexes) {
		s.del(key)
	}
}

// nodesWithValue returns the nodes on which x has this value.
func (f *fleet) nodesWithValue(value string) (indexes []int) {
	for i, s := range f.servers {
		if got, _ := s.get("x"); got == value {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// keyExpiry returns the stopwatch time at which "x" expires on node i.
func (f *fleet) keyExpiry(i int) time.Duration {
	_, left := f.servers[i].get("x")
	return f.elapsed() + left
}

// leftoverKeys lists the lock and queue keys on all nodes, except keys that hold foreignValue.
func (f *fleet) leftoverKeys() (found []string) {
	for i, s := range f.servers {
		for _, key := range s.keys() {
			// The notes and tombstones of long locks outlast them by design, and block no name.
			isRecord := key == "redlock:ttls" || key == "redlock:tombstones"
			if value, _ := s.get(key); value != foreignValue && !isRecord && !f.onlyExpectsRepair(i, key) {
				found = append(found, fmt.Sprintf("node %d: %s=%s", i, key, value))
			}
		}
	}
	return found
}

// onlyExpectsRepair reports whether a key on node i is a queue that contains only a repair marker, which expires after
// half a second. A lock leaves the marker behind if it is released before its repair is retried.
func (f *fleet) onlyExpectsRepair(i int, key string) bool {
	if f.embedded == nil {
		return false
	}
	members := f.embedded.Node(i).Client().ZRange(background, key, 0, -1).Val()
	return slices.Equal(members, []string{"@repair"})
}

// resetStopwatch sets the stopwatch to zero. It first starts when the fleet has been created.
func (f *fleet) resetStopwatch()        { f.stopwatchStart = time.Now() }
func (f *fleet) elapsed() time.Duration { return time.Since(f.stopwatchStart) }

// sleepUntil sleeps until the stopwatch shows d, and then waits until all other goroutines are blocked.
func (f *fleet) sleepUntil(d time.Duration) {
	time.Sleep(d - f.elapsed())
	synctest.Wait()
}

// ctxWithTimeout returns a context that expires after d with the cause errCustom.
func (f *fleet) ctxWithTimeout(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeoutCause(background, d, errCustom)
	f.Cleanup(cancel)
	return ctx
}

// ctxCanceledAfter returns a context that is cancelled after d with the cause errCustom.
func ctxCanceledAfter(d time.Duration) context.Context {
	ctx, cancel := context.WithCancelCause(background)
	runAfter(d, func() { cancel(errCustom) })
	return ctx
}

// freshNodes is like embeddedNodes, but skips Bootstrap, so the nodes start in quarantine.
func freshNodes(n int) fleetConfig {
	return fleetConfig{nodeCount: n, embedded: true, skipBootstrap: true}
}

// setServerLatency sets the one-way latency of all embedded nodes.
func (f *fleet) setServerLatency(d time.Duration) {
	for _, n := range f.embedded.Nodes() {
		n.Delay(d)
	}
}

// queueEntryCount returns the total number of waiters in the queues of "x" on all nodes.
func (f *fleet) queueEntryCount() (places int64) {
	for _, n := range f.embedded.Nodes() {
		places += n.Client().ZCount(background, keyspace.Queue("x"), "0", "+inf").Val()
	}
	return places
}

func (f *fleet) applyToServers(fault func(*redlocktest.Node), indexes ...int) {
	for _, n := range selectByIndex(f.embedded.Nodes(), indexes) {
		fault(n)
	}
}

func doNothing(context.Context, *redlock.Lock) error { return nil }
