package wire_test

// These tests cover replicas.lua with Valkey's dual-channel replication. A replica that needs a full copy opens an RDB
// channel first. The master lists its main channel only when the copy begins, and counts a sync for each channel.

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// attachRDBChannel connects an RDB channel. It never goes online, so it shows no lag even if it is partitioned.
func (m *master) attachRDBChannel(address string) {
	m.attach(address, time.Hour).fields = ",type=rdb-channel"
}

func TestRDBChannelAllowsRenewalsOnlyDuringTheLag(t *testing.T) {
	t.Parallel()
	old := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	old.detach("a", "b")
	successor := old.promote()
	successor.pass(time.Second)
	successor.attachRDBChannel("peer address of a")
	successor.pass(groupStep)
	report, _ := wire.ParseVoteReport(successor.run(wire.AskVote(&successor.rules, wire.NoEviction)), &successor.rules)
	want(t, "replicas reported to operators", report.Replicas, wire.ReplicaCounts{Attached: 1})
	want(t, "a key that expires within the lag", successor.renew(3*time.Second), nodeerror.ErrRecentlyPromoted)
	want(t, "a key that outlives the lag", successor.renew(groupTTL), nil)
	successor.pass(protocol.ReplicaLag + groupStep)
	want(t, "after the lag", successor.renew(groupTTL), nodeerror.ErrReplicaSyncing)

	successor.attach("a", time.Second).fields = ",type=main-channel"
	successor.pass(groupStep)
	want(t, "once the copy has begun", successor.renew(groupTTL/2), nil)
	successor.pass(afterAnyQuarantine)
	want(t, "error at the end", successor.lastErr, nil)
	want(t, "two holders", successor.hasHadTwoHolders(), false)
}

// No script sees the channel before the partition, so its sync could pass for a replica that has just returned.
func TestDeposedMasterWithStaleRDBChannelNeitherGrantsNorRenews(t *testing.T) {
	t.Parallel()
	old := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	old.hasClient = false
	old.attachRDBChannel("a")
	successor := failOverInSilence(old)
	old.pass(protocol.ReplicaLag)
	old.hasClient = true
	for range afterAnyQuarantine / time.Second {
		old.pass(time.Second)
		want(t, "the old master renews", old.renew(groupTTL) == nil, false)
	}
	want(t, "error on the successor", successor.lastErr, nil)
	want(t, "two holders", old.hasHadTwoHolders(), false)
}

// The replica has returned to the old master, which votes until it becomes a replica itself.
func TestStaleRDBChannelDoesNotShortenTheQuarantine(t *testing.T) {
	t.Parallel()
	old := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	old.detach("b")
	successor := old.promote()
	successor.attachRDBChannel("a")
	old.pass(afterAnyQuarantine)
	old.hasClient = false
	successor.attach("the old master", 0)
	successor.pass(afterAnyQuarantine)
	want(t, "error at the end", successor.lastErr, nil)
	want(t, "two holders", successor.hasHadTwoHolders(), false)
}

func TestStaleRDBChannelDoesNotLetAClockStepReviveAReplica(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	m.attachRDBChannel("a")
	m.pass(time.Second)
	m.cut("a", "b")
	m.pass(4 * time.Second)
	m.now = m.now.Add(-2500 * time.Millisecond)
	m.tryLock()
	want(t, "the master grants again", m.lastErr == nil, false)
}
