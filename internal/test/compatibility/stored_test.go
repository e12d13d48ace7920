package compatibility_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/compatibility"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// storedMaxTTL is the MaxTTL that the release stores on the nodes. It differs from the default, so that the test
// notices if it is lost.
const storedMaxTTL = 20 * time.Second

// storedLock is a lock that a released client holds when this tree first opens the nodes.
type storedLock struct {
	name string
	// since is the first format that has the kind, or 0 for all.
	since format
	kind  lockKind
	// excludes is a kind that the lock excludes.
	excludes lockKind
	detached bool
}

var storedLocks = []storedLock{
	{name: "exclusive", kind: exclusive, excludes: shared},
	{name: "{tagged}", kind: exclusive, excludes: exclusive},
	{name: "shared", kind: shared, excludes: exclusive},
	{name: "permit", kind: permitOf(1), excludes: permitOf(1)},
	{name: "set", kind: multiLock, excludes: exclusive},
	{name: "detached", kind: lease(storedMaxTTL), excludes: exclusive, detached: true},
	{name: "detached-reader", kind: shared, excludes: exclusive, detached: true},
	{name: "office", since: format2, kind: leadership, excludes: exclusive},
	{name: "permits", since: format2, kind: multiPermitOf(3), excludes: permitOf(3)},
	{name: "long", since: format2, kind: customTTL(time.Minute), excludes: exclusive},
	{name: "detached-long", since: format2, kind: lease(time.Hour), excludes: exclusive, detached: true},
}

// This tree opens, with default options, nodes that only the release has written to. It must respect the stored locks,
// fencing tokens and MaxTTL, and must not start a quarantine.
func testStoredData(t *testing.T, f fixture) {
	settings := Settings{URLs: f.urls, MaxTTL: storedMaxTTL}
	mustCall[Nothing](f.old.start(t, settings), "Bootstrap", Nothing{})
	floor := f.raiseTokenFloors(t)
	if f.format >= format2 {
		settings.MaxTTL = 0 // The release of format 1 must repeat the option. In later ones it would forbid long locks.
	}
	old := f.old.start(t, settings)
	grants := mustAcquireStoredLocks(old, f.format)
	epochs := f.epochs(t)

	observer := mustOpenThisTree(t, f.urls)
	assertListed(t, observer, grants)
	current := thisTree.start(t, Settings{URLs: f.urls})
	for stored, grant := range grants {
		current.requireRefused(stored.excludes, stored.name)
		if stored.detached {
			resumed := mustCall[Grant](current, "Resume", Request{Name: stored.name, Value: grant.Value})
			assertTokenIncreases(t, grant.Token, resumed.Token)
		}
	}
	assertTokenIncreases(t, floor, current.mustLock(exclusive, "unused").Token)
	for stored, grant := range grants {
		assertTokenIncreases(t, floor, grant.Token)
		switch {
		case stored.detached:
		case f.old.name == string(compatibility.Previous):
			mustTransferLock(contender{old, stored.kind}, contender{current, stored.excludes}, stored.name, grant)
		default: // Other releases need not hand a lock off to this tree.
			old.mustUnlock(stored.name)
			assertTokenIncreases(t, grant.Token, current.mustLock(stored.excludes, stored.name).Token)
		}
	}

	for _, locker := range observer.Lockers() {
		if locker.MaxTTL() != storedMaxTTL {
			t.Errorf("the MaxTTL is %v, and the release has stored %v", locker.MaxTTL(), storedMaxTTL)
		}
	}
	// Each quarantine begins with a new epoch.
	if after := f.epochs(t); !maps.Equal(epochs, after) {
		t.Errorf("the epochs have changed from %v to %v", epochs, after)
	}
}

// mustAcquireStoredLocks makes the old client acquire all storedLocks that its format supports.
func mustAcquireStoredLocks(old *process, written format) map[storedLock]Grant {
	grants := map[storedLock]Grant{}
	for _, stored := range storedLocks {
		if written < stored.since {
			continue
		}
		grants[stored] = old.mustLock(stored.kind, stored.name)
		if stored.detached {
			mustCall[string](old, "Detach", stored.name)
		}
	}
	return grants
}

// mustOpenThisTree opens Lockers in the test process and waits until they are ready. Most topologies have one group.
func mustOpenThisTree(t *testing.T, urls []string) *groups.Groups {
	t.Helper()
	lockers, err := groups.Open(urls)
	require.NoError(t, err)
	t.Cleanup(func() { _ = lockers.Close() })
	require.NoError(t, retryOnNoQuorum(lockers.Ready))
	return lockers
}

// assertListed checks that List returns exactly the granted locks.
func assertListed(t *testing.T, lockers *groups.Groups, grants map[storedLock]Grant) {
	t.Helper()
	var states []redlock.State
	require.NoError(t, retryOnNoQuorum(func(ctx context.Context) (err error) {
		states, err = lockers.List(ctx, "")
		return err
	}))
	count := 0
	for stored, grant := range grants {
		count += stored.kind.keyCount()
		if !slices.ContainsFunc(states, func(state redlock.State) bool { return stateMatchesGrant(state, stored, grant) }) {
			t.Errorf("%s, %+v, is not in the list %+v", stored.name, grant, states)
		}
	}
	if len(states) != count {
		t.Errorf("want %d locks, got %+v", count, states)
	}
}

// keyCount returns the number of entries that List returns for one lock of this kind.
func (k lockKind) keyCount() int {
	if k == multiLock {
		return 2
	}
	return max(k.permits, 1)
}

func stateMatchesGrant(state redlock.State, stored storedLock, grant Grant) bool {
	isPermit := stored.kind.permits > 0 // A permit is listed under the name of its slot.
	if !state.Held || state.Left <= stored.kind.duration/2 || state.Name != stored.name && !isPermit {
		return false
	}
	switch stored.kind {
	case shared:
		return slices.Equal(state.Readers, []string{grant.Value})
	case leadership:
		return state.Meta == holderMeta
	case exclusive:
		return state.Meta == holderMeta && state.Value == grant.Value
	}
	return state.Value == grant.Value
}

// epochKey is the key of an epoch on one of a deployment's servers. A server of a cluster may have several.
type epochKey struct {
	server int
	key    string
}

func (d deployment) epochs(t *testing.T) map[epochKey]string {
	t.Helper()
	epochs := map[epochKey]string{}
	for i, server := range d.servers {
		keys, err := server.Client().Keys(t.Context(), "*"+keyspace.Epoch).Result()
		require.NoError(t, err)
		for _, key := range keys {
			epochs[epochKey{i, key}], err = server.Client().Get(t.Context(), key).Result()
			require.NoError(t, err)
		}
	}
	if len(epochs) < len(d.servers) {
		t.Fatalf("a server has no epoch: %v", epochs)
	}
	return epochs
}

// raiseTokenFloors sets each node's lower bound for fencing tokens as if a clock had once been a day ahead. Tokens
// otherwise follow the clock, so they would increase even if a client ignored the stored floor and counters.
func (d deployment) raiseTokenFloors(t *testing.T) (floor uint64) {
	t.Helper()
	floor = uint64(time.Now().Add(24 * time.Hour).UnixMicro())
	for at, epoch := range d.epochs(t) {
		beforeFloor := epoch[:strings.LastIndexByte(epoch, '|')+1]
		require.NoError(t, d.servers[at.server].Client().Set(t.Context(), at.key, beforeFloor+strconv.FormatUint(floor, 10), 0).Err())
	}
	return floor
}

// The holder is dead, so a node that restarts empty gets a long lock back only if this tree reads the lists that the
// release has left on the other nodes.
func testStoredLongLock(t *testing.T, f fixture) {
	const name = "long"
	old := f.old.start(t, Settings{URLs: f.urls})
	mustCall[Nothing](old, "Bootstrap", Nothing{})
	grant := old.mustLock(lease(time.Hour), name)
	// mustLock returns once a majority has replied. If the holder died now, the last node might never get the lock.
	const nodesPerName = 3
	listing := f.waitForLongLockLists(t, nodesPerName)
	old.kill()

	require.NoError(t, listing[0].RestartEmpty())
	waitForValueOnAllNodes(t, mustOpenThisTree(t, f.urls).For(name), name, grant.Value)
}

// waitForLongLockLists waits until exactly count servers have a list of long locks, and returns those servers.
func (d deployment) waitForLongLockLists(t *testing.T, count int) []*redlocktest.Node {
	t.Helper()
	hasNoList := func(server *redlocktest.Node) bool {
		return len(server.Client().Keys(t.Context(), "*"+keyspace.LongLocks).Val()) == 0
	}
	var listing []*redlocktest.Node
	require.EventuallyNoError(t, hangTimeout, func() error {
		listing = slices.DeleteFunc(slices.Clone(d.servers), hasNoList)
		if len(listing) != count {
			return fmt.Errorf("%d servers have a list of long locks, want %d", len(listing), count)
		}
		return nil
	})
	return listing
}

func waitForValueOnAllNodes(t *testing.T, locker *redlock.Locker, name, value string) {
	t.Helper()
	lacksValue := func(node redlock.NodeState) bool { return node.Value != value }
	require.EventuallyNoError(t, hangTimeout, func() error {
		state, err := locker.Inspect(t.Context(), name)
		if err != nil || slices.ContainsFunc(state.Nodes, lacksValue) {
			return fmt.Errorf("a node lacks %q: %+v, %v", value, state, err)
		}
		return nil
	})
}
