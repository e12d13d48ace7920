package wire_test

// These tests cover replicas.lua with Valkey's dual-channel replication. A replica that needs a full copy opens an RDB
// channel first. The master lists its main channel only when the copy begins, and counts a sync for each channel.

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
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
	successor.attachRDBChannel("a")
	successor.pass(groupStep)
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

func TestDeposedMasterWithStaleRDBChannelNeitherGrantsNorRenews(t *testing.T) {
	t.Parallel()
	old := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	old.attachRDBChannel("a")
	old.pass(time.Second)
	successor := failOverInSilence(old)
	old.pass(protocol.ReplicaLag)
	for range afterAnyQuarantine / time.Second {
		want(t, "renewal on the old master", old.renew(groupTTL), nodeerror.ErrReplicaSyncing)
		old.pass(time.Second)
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

func TestChannelsWithDifferentAddressesCountAsOneReplica(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b", "c")
	m.detach("a", "b", "c")
	m.attachRDBChannel("peer address of a")
	m.attach("a", time.Minute).fields = ",type=main-channel"
	m.pass(time.Second)
	want(t, "replicas are missing", errors.Is(m.renew(groupTTL), nodeerror.ErrReplicaMissing), true)
}
