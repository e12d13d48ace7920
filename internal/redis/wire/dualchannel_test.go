package wire_test

// These tests cover replicas.lua with Valkey's dual-channel replication. A replica that needs a full copy opens an RDB
// channel first. The master lists its main channel only when the copy begins, and counts a sync for each channel.

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// attachRDBChannel connects an RDB channel. It never goes online, so it shows no lag even if it is partitioned.
func (m *master) attachRDBChannel(address string) {
	m.attach(address, time.Hour).extraInfoFields = ",type=rdb-channel"
}

// In Valkey's dual-channel replication, a replica that waits for a full sync has only an RDB channel. A new master
// counts that channel as attached, but renews locks with it only for protocol.ReplicaLag, the time for which the old
// master may still vote.
func TestRDBChannelAllowsRenewalsOnlyDuringTheLag(t *testing.T) {
	t.Parallel()
	old := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	old.detach("a", "b")
	successor := old.promoteReplica()
	successor.advance(time.Second)
	successor.attachRDBChannel("peer address of a")
	successor.advance(attemptInterval)
	report, _ := wire.ParseVoteReport(successor.mustEval(wire.AskVote(&successor.rules, wire.NoEviction)), &successor.rules)
	require.Equal(t, "replicas reported to operators", report.Replicas, wire.ReplicaCounts{Attached: 1})
	require.Equal(t, "a key that expires within the lag", successor.renewKeyExpiringIn(3*time.Second), nodeerror.ErrRecentlyPromoted)
	require.Equal(t, "a key that outlives the lag", successor.renewKeyExpiringIn(lockTTL), nil)
	successor.advance(protocol.ReplicaLag + attemptInterval)
	require.Equal(t, "after the lag", successor.renewKeyExpiringIn(lockTTL), nodeerror.ErrReplicaSyncing)

	successor.attach("a", time.Second).extraInfoFields = ",type=main-channel"
	successor.advance(attemptInterval)
	require.Equal(t, "once the full sync has begun", successor.renewKeyExpiringIn(lockTTL/2), nil)
	successor.advance(afterAnyQuarantine)
	require.Equal(t, "error at the end", successor.lastLockErr, nil)
	require.Equal(t, "two holders", successor.hasHadTwoHolders(), false)
}

// Valkey's RDB channel, which a replica opens for a full sync, shows no lag even during a partition. No script sees the
// channel before the partition, so its sync could be mistaken for a replica that has just reconnected.
func TestDeposedMasterWithStaleRDBChannelNeitherGrantsNorRenews(t *testing.T) {
	t.Parallel()
	old := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	old.hasClient = false
	old.attachRDBChannel("a")
	successor := failOverDuringPartition(old)
	old.advance(protocol.ReplicaLag)
	old.hasClient = true
	for range afterAnyQuarantine / time.Second {
		old.advance(time.Second)
		require.Equal(t, "the old master renews", old.renewKeyExpiringIn(lockTTL) == nil, false)
	}
	require.Equal(t, "error on the successor", successor.lastLockErr, nil)
	require.Equal(t, "two holders", old.hasHadTwoHolders(), false)
}

// The new master still lists the RDB channel that replica a opened for a full sync. The replica has returned to the old
// master, which votes until it becomes a replica itself.
func TestStaleRDBChannelDoesNotShortenTheQuarantine(t *testing.T) {
	t.Parallel()
	old := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	old.detach("b")
	successor := old.promoteReplica()
	successor.attachRDBChannel("a")
	old.advance(afterAnyQuarantine)
	old.hasClient = false
	successor.attach("the old master", instantSync)
	successor.advance(afterAnyQuarantine)
	require.Equal(t, "error at the end", successor.lastLockErr, nil)
	require.Equal(t, "two holders", successor.hasHadTwoHolders(), false)
}

// Both replicas are partitioned, but a's RDB channel (Valkey's connection for a full sync) shows no lag. Setting the
// clock back makes b's last acknowledgement look recent. The master must still not grant locks.
func TestStaleRDBChannelDoesNotLetAClockStepReviveAReplica(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.attachRDBChannel("a")
	m.advance(time.Second)
	m.partition("a", "b")
	m.advance(4 * time.Second)
	m.now = m.now.Add(-2500 * time.Millisecond)
	m.tryLock()
	require.Equal(t, "the master grants again", m.lastLockErr == nil, false)
}
