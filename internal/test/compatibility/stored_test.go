package compatibility_test

import (
	"context"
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

// storedMaxTTL is the MaxTTL that a release gives the nodes. It is not the default, so that its loss would show.
const storedMaxTTL = 20 * time.Second

// storedLock is a lock that a release has when this tree first opens the nodes.
type storedLock struct {
	name string
	// since is the first release that has the kind, or "" for all.
	since compatibility.Release
	kind  kind
	// rival is a kind that the lock excludes.
	rival    kind
	detached bool
}

var storedLocks = []storedLock{
	{name: "exclusive", kind: exclusive, rival: shared},
	{name: "{tagged}", kind: exclusive, rival: exclusive},
	{name: "shared", kind: shared, rival: exclusive},
	{name: "permit", kind: permitOf(1), rival: permitOf(1)},
	{name: "set", kind: set, rival: exclusive},
	{name: "detached", kind: lease(storedMaxTTL), rival: exclusive, detached: true},
	{name: "detached-reader", kind: shared, rival: exclusive, detached: true},
	{name: "office", since: "965958b", kind: leading, rival: exclusive},
	{name: "permits", since: "965958b", kind: permitSetOf(3), rival: permitOf(3)},
	{name: "long", since: "85c2d61", kind: ownTTL(time.Minute), rival: exclusive},
	{name: "detached-long", since: "85c2d61", kind: lease(time.Hour), rival: exclusive, detached: true},
}

// This tree is given nodes that only a release has written to, and no option. It must find all that they store,
// and disturb none of it.
func testStoredData(t *testing.T, b bed) {
	settings := Settings{URLs: b.urls, MaxTTL: storedMaxTTL}
	call[Nothing](b.old.start(t, settings), "Bootstrap", Nothing{})
	floor := b.raiseTokenFloors(t)
	if b.release.Includes("cf9e098") {
		settings.MaxTTL = 0 // Earlier releases must repeat the option. In later ones it would forbid long locks.
	}
	old := b.old.start(t, settings)
	grants := store(old, b.release)
	epochs := b.epochs(t)

	observer := openThisTree(t, b.urls)
	wantListed(t, observer, grants)
	current := thisTree.start(t, Settings{URLs: b.urls})
	for stored, grant := range grants {
		current.wantRefused(stored.rival, stored.name)
		if stored.detached {
			resumed := call[Grant](current, "Resume", Request{Name: stored.name, Value: grant.Value})
			wantRising(t, grant.Token, resumed.Token)
		}
	}
	wantRising(t, floor, current.take(exclusive, "unused").Token)
	for stored, grant := range grants {
		wantRising(t, floor, grant.Token)
		if !stored.detached {
			passTurn(party{old, stored.kind}, party{current, stored.rival}, stored.name, grant)
		}
	}

	for _, locker := range observer.Lockers() {
		if locker.MaxTTL() != storedMaxTTL {
			t.Errorf("the MaxTTL is %v, and the release has stored %v", locker.MaxTTL(), storedMaxTTL)
		}
	}
	// Each quarantine begins with a new epoch.
	if after := b.epochs(t); !maps.Equal(epochs, after) {
		t.Errorf("the epochs have changed from %v to %v", epochs, after)
	}
}

// store lets a release take all storedLocks that it knows.
func store(old *process, release compatibility.Release) map[storedLock]Grant {
	grants := map[storedLock]Grant{}
	for _, stored := range storedLocks {
		if !release.Includes(stored.since) {
			continue
		}
		grants[stored] = old.take(stored.kind, stored.name)
		if stored.detached {
			call[string](old, "Detach", stored.name)
		}
	}
	return grants
}

// openThisTree returns Lockers in this process that are ready. Most layouts have one group.
func openThisTree(t *testing.T, urls []string) *groups.Groups {
	t.Helper()
	lockers, err := groups.Open(urls)
	require.NoError(t, err)
	t.Cleanup(func() { _ = lockers.Close() })
	require.NoError(t, untilAnswered(lockers.Ready))
	return lockers
}

// wantListed checks that List shows the grants as their holder knows them, and nothing else.
func wantListed(t *testing.T, lockers *groups.Groups, grants map[storedLock]Grant) {
	t.Helper()
	var states []redlock.State
	require.NoError(t, untilAnswered(func(ctx context.Context) (err error) {
		states, err = lockers.List(ctx, "")
		return err
	}))
	count := 0
	for stored, grant := range grants {
		count += stored.kind.keyCount()
		if !slices.ContainsFunc(states, func(state redlock.State) bool { return describes(state, stored, grant) }) {
			t.Errorf("%s, %+v, is not in the list %+v", stored.name, grant, states)
		}
	}
	if len(states) != count {
		t.Errorf("want %d locks, got %+v", count, states)
	}
}

// keyCount returns how many entries of a list one grant makes.
func (k kind) keyCount() int {
	if k == set {
		return 2
	}
	return max(k.permits, 1)
}

func describes(state redlock.State, stored storedLock, grant Grant) bool {
	isPermit := stored.kind.permits > 0 // A permit is listed under the name of its slot.
	if !state.Held || state.Left <= stored.kind.duration/2 || state.Name != stored.name && !isPermit {
		return false
	}
	switch stored.kind {
	case shared:
		return slices.Equal(state.Readers, []string{grant.Value})
	case leading:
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

// raiseTokenFloors gives the nodes the floor that they would have if a clock had once been a day ahead. Tokens
// follow the clock otherwise, so they would rise even if a client ignored the stored floor and counters.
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
func testStoredLongLock(t *testing.T, b bed) {
	const name = "long"
	old := b.old.start(t, Settings{URLs: b.urls})
	call[Nothing](old, "Bootstrap", Nothing{})
	grant := old.take(lease(time.Hour), name)
	// take returns once a majority has answered. If the holder died now, the last node might never get the lock.
	const nodesPerName = 3
	listing := b.awaitListsOfLongLocks(t, nodesPerName)
	old.kill()

	require.NoError(t, listing[0].RestartEmpty())
	awaitOnAllNodes(t, openThisTree(t, b.urls).For(name), name, grant.Value)
}

// awaitListsOfLongLocks returns the servers that have a list of long locks, as soon as there are count of them.
func (d deployment) awaitListsOfLongLocks(t *testing.T, count int) []*redlocktest.Node {
	t.Helper()
	hasNoList := func(server *redlocktest.Node) bool {
		return len(server.Client().Keys(t.Context(), "*"+keyspace.LongLocks).Val()) == 0
	}
	for deadline := time.Now().Add(callTimeout); ; time.Sleep(10 * time.Millisecond) {
		listing := slices.DeleteFunc(slices.Clone(d.servers), hasNoList)
		if len(listing) == count {
			return listing
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d servers have a list of long locks after %v, want %d", len(listing), callTimeout, count)
		}
	}
}

func awaitOnAllNodes(t *testing.T, locker *redlock.Locker, name, value string) {
	t.Helper()
	lacksIt := func(node redlock.NodeState) bool { return node.Value != value }
	for deadline := time.Now().Add(callTimeout); ; time.Sleep(200 * time.Millisecond) {
		state, err := locker.Inspect(t.Context(), name)
		if err == nil && !slices.ContainsFunc(state.Nodes, lacksIt) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("a node lacks %q after %v: %+v, %v", value, callTimeout, state, err)
		}
	}
}
