package compatibility_test

// In these checks, a released client writes a record on the nodes and is killed. Each check then expects behaviour that
// this tree can show only if it has read that record.

import (
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// startOldHolder starts a released client, which bootstraps the nodes and acquires the lock "held".
func (f fixture) startOldHolder(t *testing.T, k lockKind) *process {
	old := f.old.start(t, Settings{URLs: f.urls})
	mustCall[Nothing](old, "Bootstrap", Nothing{})
	old.mustLock(k, "held")
	return old
}

// findKey returns a key with the given suffix in any namespace or hash slot, or "" if the server has none.
func findKey(t *testing.T, server *redlocktest.Node, suffix string) string {
	t.Helper()
	keys, err := server.Client().Keys(t.Context(), "*"+suffix).Result()
	require.NoError(t, err)
	if len(keys) == 0 {
		return ""
	}
	return keys[0]
}

// readRecord returns the fields of one of the library's records.
func readRecord(t *testing.T, server *redlocktest.Node, suffix string) []string {
	t.Helper()
	return strings.Split(server.Client().Get(t.Context(), findKey(t, server, suffix)).Val(), "|")
}

func mustParseMillis(t *testing.T, field string) time.Duration {
	t.Helper()
	millis, err := strconv.ParseInt(field, 10, 64)
	require.NoError(t, err)
	return time.Duration(millis) * time.Millisecond
}

// One node misses the unlock of a long lock, and a second restarts without data. This tree must find the old client's
// tombstone (the record of the unlock) on the third node, and delete the stale lock instead of copying it.
func testStoredTombstones(t *testing.T, f fixture) {
	old := f.startOldHolder(t, lease(time.Hour))
	f.waitForLongLockLists(t, len(f.servers))
	outdated := f.servers[0]
	require.NoError(t, outdated.Client().Do(t.Context(), "ACL", "SETUSER", "default", "-eval", "-evalsha").Err())
	old.mustUnlock("held")
	old.kill()
	require.NoError(t, outdated.Client().Do(t.Context(), "ACL", "SETUSER", "default", "+eval", "+evalsha").Err())
	if findKey(t, outdated, "held") == "" {
		t.Fatal("the node should have missed the unlock, but the key is gone")
	}

	require.NoError(t, f.servers[1].RestartEmpty())
	mustOpenThisTree(t, f.urls)
	require.Eventually(t, hangTimeout, "the stale lock is deleted", func() bool { return findKey(t, outdated, "held") == "" })
}

// The old client records that the master has three replicas, and two of them then die. This tree must refuse to lock. A
// client that ignored the stored count would accept the one remaining replica.
func testStoredReplicaCount(t *testing.T, f fixture) {
	f.startOldHolder(t, exclusive).kill()
	for _, replica := range f.replicas[1:] {
		replica.Kill()
	}
	f.waitForReplicas(t, 1)

	current := thisTree.start(t, Settings{URLs: f.urls})
	err := current.client.Call("Client.Exclusive", exclusive.request("other", false), &Grant{})
	if err == nil || !strings.Contains(err.Error(), nodeerror.ErrReplicaMissing.Error()) {
		t.Errorf("want an error about missing replicas, got %v", err)
	}
}

// All replicas reconnect while no client is running. This tree must detect the gap in replication from the old client's
// follow record, and start a quarantine (a new epoch). A client that started a new record would miss the gap.
func testStoredFollowRecord(t *testing.T, f fixture) {
	f.startOldHolder(t, exclusive).kill()
	epochs := f.epochs(t)
	require.NoError(t, f.servers[0].Client().ClientKillByFilter(t.Context(), "TYPE", "replica").Err())
	time.Sleep(protocol.ReplicaLag)
	f.waitForReplicas(t, len(f.replicas))

	thisTree.start(t, Settings{URLs: f.urls}).mustLock(exclusive, "other")
	if maps.Equal(epochs, f.epochs(t)) {
		t.Error("the gap in replication did not cause a quarantine")
	}
}

// A roll call proves that a cluster master owns its hash slot, which shortens its quarantine (R18). The old client
// stores that proof for a flushed node and is killed. This tree must reuse the proof: with a roll call of its own, the
// epoch would record a later end of the quarantine.
func testStoredRollCall(t *testing.T, f fixture) {
	const (
		fieldsWithProof = 4
		admittedField   = 3
		quarantineField = 4
		floorField      = 5
	)
	voter := f.servers[0]
	endOfQuarantine := func() time.Duration {
		epoch := readRecord(t, voter, keyspace.Epoch)
		return mustParseMillis(t, epoch[admittedField]) + mustParseMillis(t, epoch[quarantineField])
	}
	old := f.startOldHolder(t, exclusive)
	require.NoError(t, voter.Client().FlushAll(t.Context()).Err())
	require.Eventually(t, hangTimeout, "the old client has stored its roll call", func() bool { return len(readRecord(t, voter, keyspace.Owner)) == fieldsWithProof })
	old.kill()
	provenEnd := endOfQuarantine()

	mustOpenThisTree(t, f.urls)
	require.Eventually(t, hangTimeout, "the voter has caught up", func() bool { return readRecord(t, voter, keyspace.Epoch)[floorField] != "" })
	if delay := endOfQuarantine() - provenEnd; delay != 0 {
		t.Errorf("the quarantine ended %v later than the old client's roll call allows", delay)
	}
}
