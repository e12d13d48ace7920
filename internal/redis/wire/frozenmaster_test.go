package wire_test

// These tests cover a master behind Sentinel that is frozen, partitioned and replaced. When it resumes, some of its
// replicas show no lag. It mistakes them for replicas that have returned, and starts a quarantine. It must not renew
// locks during that quarantine, because the renewals would outlast the quarantine of its successor (R9).

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	freezeTime = 6 * time.Second
	// endlessSync is the sync duration of a replica that never gets its snapshot.
	endlessSync = time.Hour
)

// freezeAndReplace fails over while no script runs on the old master.
func freezeAndReplace(old *master) {
	old.hasClient = false
	failOverDuringPartition(old)
	old.advance(freezeTime)
	old.hasClient = true
}

// requireNoRenewals checks that the master refuses to renew a lock for longer than the lag.
func requireNoRenewals(t *testing.T, m *master) {
	t.Helper()
	for range 2 * protocol.ReplicaLag / attemptInterval {
		m.advance(attemptInterval)
		require.Equal(t, "the replaced master renews", m.renewKeyExpiringIn(lockTTL) == nil, false)
	}
}

func TestReplacedMasterWithALoadingReplicaDoesNotRenew(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]scriptPatch{
		"a current follow record":     unpatched,
		"a follow record in format 3": {"is_new_master and count.attached > 0", "count.attached > 0"},
	} {
		t.Run(name, func(t *testing.T) {
			old := newVotingMaster(t, newScriptServer(t), patch, "a", "b")
			old.attach("a", endlessSync)
			freezeAndReplace(old)
			requireNoRenewals(t, old)
		})
	}
}

// Both replicas have reconnected just before the freeze, and their first acknowledgements wait in the master's sockets.
func TestReplacedMasterWithDelayedAcknowledgementsDoesNotRenew(t *testing.T) {
	t.Parallel()
	old := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	old.attach("a", instantSync)
	old.attach("b", instantSync)
	offsetBeforeFreeze := old.offset
	freezeAndReplace(old)
	for _, link := range old.links {
		link.acknowledged = offsetBeforeFreeze
		link.acknowledgedAt = old.now
	}
	requireNoRenewals(t, old)
}

func TestMasterRenewsOnceAReturningReplicaHasAcknowledged(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.detach("a", "b")
	m.advance(4 * time.Second)
	m.attach("a", instantSync)
	m.advance(time.Second)
	require.Equal(t, "error of the renewal", m.renewKeyExpiringIn(lockTTL), nil)
}
