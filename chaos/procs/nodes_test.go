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
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func tapped(t *testing.T, n int, opts ...redlocktest.Option) (*Nodes, *redlock.Locker) {
	fleet := redlocktest.New(t, n, append(opts, redlocktest.Tapped())...)
	l, err := redlock.New(fleet.Clients(), redlock.WithoutRestartGuard(), redlock.WithTTL(20*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return &Nodes{Fleet: fleet}, l
}

// A trap works even if it is armed while the previous trap is being disarmed.
func TestArmWhileDisarming(t *testing.T) {
	nodes, l := tapped(t, 5)
	f := fault.Fault{Kind: fault.ScriptFlush, On: &fault.Point{Op: fault.Acquire, Vote: 5}}
	hits := make(chan int, 1)
	disarm := nodes.Arm(f, func(int) {})
	for i := range 300 {
		var wg sync.WaitGroup
		old := disarm
		wg.Go(func() { disarm = nodes.Arm(f, func(node int) { hits <- node }) })
		old()
		wg.Wait()
		k, err := l.Lock(t.Context(), "name")
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-hits: // The nodes are still tapped.
		case <-time.After(5 * time.Second):
			t.Fatalf("round %d: nobody was trapped", i)
		}
		if err := k.Unlock(t.Context()); err != nil && !errors.Is(err, redlock.ErrNoQuorum) { // A busy machine may miss the quorum.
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
	identity := func() string {
		_, id, _ := strings.Cut(db.Info(t.Context(), "replication").Val(), "master_replid:")
		return id[:40]
	}
	before := identity()
	err := errors.Join(db.Set(t.Context(), "k", "kept", 0).Err(), nodes.Begin(t.Context(), fault.Fault{Kind: fault.Backup}, 1))
	if err != nil || !nodes.Can(fault.Backup, false) {
		t.Fatal(err)
	}
	for end := time.Now().Add(5 * time.Second); identity() == before; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the identity is the same")
		}
	}
	if v := db.Get(t.Context(), "k").Val(); v != "kept" {
		t.Errorf("k is %q", v)
	}
}

// Two failovers of one node that overlap end with one promotion, after the later end.
func TestFailoversThatOverlap(t *testing.T) {
	nodes := &Nodes{Fleet: redlocktest.New(t, 1)}
	ctx, failover := t.Context(), fault.Fault{Kind: fault.EndpointFailover}
	write := func() error { return nodes.Fleet.Node(0).Client().Set(ctx, "k", "v", 0).Err() }
	err := errors.Join(nodes.Begin(ctx, failover, 1), nodes.Begin(ctx, failover, 1), nodes.End(ctx, failover, 1))
	if err != nil {
		t.Fatal(err)
	}
	if write() == nil {
		t.Error("the node takes writes before the second failover has ended")
	}
	if err := errors.Join(nodes.End(ctx, failover, 1), write()); err != nil {
		t.Error(err)
	}
}

// If a trap is disarmed during its injection, it reports the hit before disarm returns. Otherwise nobody would heal the
// node.
func TestDisarmInMidFault(t *testing.T) {
	redlocktest.RequireServer(t)
	nodes, l := tapped(t, 1, redlocktest.Processes())
	var told atomic.Bool
	disarm := nodes.Arm(fault.Fault{Kind: fault.KillEmpty, On: &fault.Point{Op: fault.Acquire, Vote: 1}}, func(int) {
		time.Sleep(50 * time.Millisecond)
		told.Store(true)
	})
	go func() { _, _ = l.TryLock(t.Context(), "name") }()
	for nodes.Fleet.Node(0).Running() {
		time.Sleep(time.Millisecond)
	}
	if disarm(); !told.Load() {
		t.Error("the trap is gone, and has killed a node that nobody knows of")
	}
}

// The namespace has "redlock:" in it, by which Left tells the library's own keys.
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
		t.Errorf("got %s, %v", got, err)
	}
}
