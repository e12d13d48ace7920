package procs

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// hangTimeout bounds every wait. It detects a hang and is not a performance requirement.
const hangTimeout = 20 * time.Second

// startNodesAndLocker starts n nodes that support failpoints, and connects a Locker to them.
func startNodesAndLocker(t *testing.T, n int, opts ...redlocktest.Option) (*Nodes, *redlock.Locker) {
	fleet := redlocktest.New(t, n, append(opts, redlocktest.Tapped())...)
	locker, err := redlock.New(fleet.Clients(),
		redlock.WithoutRestartGuard(), redlock.WithTTL(3*hangTimeout), redlock.WithNodeTimeout(hangTimeout))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = locker.Close() })
	return &Nodes{Fleet: fleet}, locker
}

// A failpoint fires even if it is armed while the previous failpoint is being disarmed. It needs a request to all five
// nodes, so it would not fire if disarming removed the interceptor of any node.
func TestArmWhileDisarming(t *testing.T) {
	nodes, locker := startNodesAndLocker(t, 5)
	f := fault.Fault{Kind: fault.ScriptFlush, On: &fault.Point{Op: fault.Acquire, Vote: 5}}
	hits := make(chan int, 1)
	disarm := nodes.Arm(f, func(int) {})
	for i := range 300 {
		var wg sync.WaitGroup
		disarmPrevious := disarm
		wg.Go(func() { disarm = nodes.Arm(f, func(node int) { hits <- node }) })
		disarmPrevious()
		wg.Wait()
		lock, err := locker.Lock(t.Context(), "name")
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-hits:
		case <-time.After(hangTimeout):
			t.Fatalf("iteration %d: the failpoint did not fire", i)
		}
		if err := lock.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// A backup changes the replication ID of a real server, but loses no data. The control "backup for a restart" relies on
// the same behaviour in embedded nodes.
func TestBackup(t *testing.T) {
	redlocktest.RequireServer(t)
	nodes := &Nodes{Fleet: redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Tapped())}
	db := nodes.Fleet.Node(0).Client()
	replicationID := func() string {
		_, id, _ := strings.Cut(db.Info(t.Context(), "replication").Val(), "master_replid:")
		return id[:40]
	}
	before := replicationID()
	err := errors.Join(db.Set(t.Context(), "k", "kept", 0).Err(), nodes.Begin(t.Context(), fault.Fault{Kind: fault.Backup}, 1))
	if err != nil || !nodes.Can(fault.Backup, false) {
		t.Fatal(err)
	}
	require.Eventually(t, hangTimeout, "the replication ID changes", func() bool { return replicationID() != before })
	if v := db.Get(t.Context(), "k").Val(); v != "kept" {
		t.Errorf("got value %q after the backup, want %q", v, "kept")
	}
}

// If two failovers of one node overlap, the node rejects writes until both have ended.
func TestFailoversThatOverlap(t *testing.T) {
	nodes := &Nodes{Fleet: redlocktest.New(t, 1)}
	ctx := t.Context()
	failover := fault.Fault{Kind: fault.EndpointFailover}
	write := func() error { return nodes.Fleet.Node(0).Client().Set(ctx, "k", "v", 0).Err() }
	err := errors.Join(nodes.Begin(ctx, failover, 1), nodes.Begin(ctx, failover, 1), nodes.End(ctx, failover, 1))
	if err != nil {
		t.Fatal(err)
	}
	if write() == nil {
		t.Error("the node accepted a write before the second failover ended")
	}
	if err := errors.Join(nodes.End(ctx, failover, 1), write()); err != nil {
		t.Error(err)
	}
}

// If a failpoint is disarmed while its fault is being injected, disarm waits for the callback. Otherwise the caller
// would not know that it has to heal the node.
func TestDisarmWaitsForInjection(t *testing.T) {
	redlocktest.RequireServer(t)
	nodes, locker := startNodesAndLocker(t, 1, redlocktest.Processes())
	var reported atomic.Bool
	disarm := nodes.Arm(fault.Fault{Kind: fault.KillEmpty, On: &fault.Point{Op: fault.Acquire, Vote: 1}}, func(int) {
		time.Sleep(50 * time.Millisecond)
		reported.Store(true)
	})
	go func() { _, _ = locker.TryLock(t.Context(), "name") }()
	for nodes.Fleet.Node(0).Running() {
		time.Sleep(time.Millisecond)
	}
	disarm()
	if !reported.Load() {
		t.Error("disarm returned before the callback reported the killed node")
	}
}

// LeftIn lists the lock keys of one namespace, and omits queues and the keys of other namespaces. The namespace
// contains "redlock:", so the filter that Left uses for the library's internal keys would hide the locks.
func TestLeftInListsTheLocksOfOneNamespace(t *testing.T) {
	fleet := redlocktest.New(t, 1)
	space := keyspace.Space{Namespace: "my-redlock:"}
	queue := space.Namespace.Qualify(keyspace.Queue(space.Key("chaos/1")))
	for _, key := range []string{space.Key("chaos/1"), space.Key("{chaos/1}"), queue, "chaos/1", "bank:chaos/1"} {
		if err := fleet.Node(0).Client().Set(t.Context(), key, "x", 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	left, err := Admins(fleet).LeftIn(t.Context(), space)
	const want = "my-redlock:chaos/1 on node 1, my-redlock:{chaos/1} on node 1"
	if got := strings.Join(left, ", "); got != want || err != nil {
		t.Errorf("got %q and error %v, want %q", got, err, want)
	}
}
