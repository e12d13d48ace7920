package wire_test

// These tests cover replicas.lua on a master that has no long-running client, such as one that only cron jobs use.

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// runShortLivedClient simulates a process that acquires one lock on an idle master and exits. Its handshake sends WAIT,
// so the replicas acknowledge within a millisecond. It returns the error of the acquisition.
func (m *master) runShortLivedClient() error {
	m.tryLock()
	if m.lastLockErr != nodeerror.ErrReplicaUnconfirmed {
		return m.lastLockErr
	}
	m.now = m.now.Add(time.Millisecond)
	for _, replica := range m.links {
		if m.now.After(replica.onlineAt) {
			replica.acknowledged = m.offset
			replica.acknowledgedAt = m.now
		}
	}
	m.tryLock()
	return m.lastLockErr
}

// One replica stays connected between any two clients, so no other master can have voted.
func TestReplicaRestartsBetweenShortLivedClientsStartNoQuarantine(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	for name, clockStep := range map[string]time.Duration{"steady clock": 0, "clock set back": -24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			m := newVotingMaster(t, server, unpatched, "a", "b")
			m.hasClient = false
			m.now = m.now.Add(clockStep)
			for _, replica := range m.links {
				replica.onlineAt = m.now
				replica.acknowledgedAt = m.now
			}
			for _, replica := range []string{"a", "b"} {
				m.attach(replica, instantSync)
				m.advance(time.Hour)
				require.Equal(t, "error after the restart of "+replica, m.runShortLivedClient(), nil)
			}
		})
	}
}

// Every write is replicated, so a master must not write the follow record for each request. That record tracks when the
// replicas were last checked.
func TestFollowRecordIsNotWrittenForEachRequest(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.hasClient = false
	m.advance(time.Hour)
	nextRequestChangesRecord := func() bool {
		followKey := m.rules.Namespace + keyspace.Follow
		before := m.server.Get(t.Context(), followKey).Val()
		m.now = m.now.Add(time.Millisecond)
		m.tryLock()
		return m.server.Get(t.Context(), followKey).Val() != before
	}
	require.Equal(t, "the first request writes", nextRequestChangesRecord(), true)
	require.Equal(t, "a retry before the acknowledgement writes", nextRequestChangesRecord(), false)
	require.Equal(t, "error after the acknowledgement", m.runShortLivedClient(), nil)
	require.Equal(t, "the next lock writes", nextRequestChangesRecord(), false)
}

// The lock attempt starts the new master's quarantine, which lasts for the MaxTTL (lockTTL here) plus the time for
// which the old master may still vote.
func TestAskVoteReportsANewQuarantineWhileTheReplicaSyncs(t *testing.T) {
	t.Parallel()
	successor := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b").promoteReplica()
	successor.attach("a", time.Minute)
	successor.tryLock()
	result := successor.mustEval(wire.AskVote(&successor.rules, wire.NoEviction))
	report, _ := wire.ParseVoteReport(result, &successor.rules)
	require.Equal(t, "remaining quarantine", report.QuarantineLeft, lockTTL+protocol.ReplicaLag)
}

// A replica that is still syncing may be partitioned, so the outcome depends on whether the other has stayed connected.
// Replica b syncs for an hour. ErrNoValidEpoch means that the master needs a new quarantine.
func TestAskVotePredictsTheNextLockOnAnIdleMaster(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	for name, test := range map[string]struct {
		reconnects bool
		wantErr    error
	}{
		"the online replica stays connected": {},
		"the online replica reconnects":      {reconnects: true, wantErr: nodeerror.ErrNoValidEpoch},
	} {
		t.Run(name, func(t *testing.T) {
			m := newVotingMaster(t, server, unpatched, "a", "b")
			m.attach("b", time.Hour)
			m.advance(time.Second)
			m.hasClient = false
			if test.reconnects {
				m.attach("a", instantSync)
			}
			m.advance(time.Minute)

			report, ok := wire.ParseVoteReport(m.mustEval(wire.AskVote(&m.rules, wire.NoEviction)), &m.rules)
			require.Equal(t, "the report is valid", ok, true)
			require.Equal(t, "predicted error", report.Abstention, test.wantErr)
			require.Equal(t, "error of the lock", m.runShortLivedClient(), test.wantErr)
		})
	}
}
