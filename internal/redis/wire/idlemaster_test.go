package wire_test

// These tests cover replicas.lua on a master that has no long-running client, for example because only cron jobs use it.

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// runShortLivedClient simulates a process that acquires one lock on an idle master and exits. Its handshake sends WAIT,
// so the replicas acknowledge within a millisecond. It returns the error of the acquisition.
func (m *master) runShortLivedClient() error {
	m.tryLock()
	if m.lastErr != nodeerror.ErrReplicaUnconfirmed {
		return m.lastErr
	}
	m.now = m.now.Add(time.Millisecond)
	for _, replica := range m.links {
		if m.now.After(replica.onlineAt) {
			replica.acknowledged = m.offset
			replica.acknowledgedAt = m.now
		}
	}
	m.tryLock()
	return m.lastErr
}

// One replica stays connected between any two clients, so no other master can have voted.
func TestReplicaRestartsBetweenShortLivedClientsStartNoQuarantine(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	for name, clockStep := range map[string]time.Duration{"steady clock": 0, "clock set back": -24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			m := newGroup(t, server, edit{}, "a", "b")
			m.hasClient = false
			m.now = m.now.Add(clockStep)
			for _, replica := range m.links {
				replica.onlineAt = m.now
				replica.acknowledgedAt = m.now
			}
			for _, replica := range []string{"a", "b"} {
				m.attach(replica, 0)
				m.pass(time.Hour)
				want(t, "error after the restart of "+replica, m.runShortLivedClient(), nil)
			}
		})
	}
}

// Every write is replicated, so a master must not write the follow record for each request.
func TestFollowRecordIsNotWrittenForEachRequest(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	m.hasClient = false
	m.pass(time.Hour)
	nextRequestChangesRecord := func() bool {
		followKey := m.rules.Namespace + keyspace.Follow
		before := m.server.Get(t.Context(), followKey).Val()
		m.now = m.now.Add(time.Millisecond)
		m.tryLock()
		return m.server.Get(t.Context(), followKey).Val() != before
	}
	want(t, "the first request writes", nextRequestChangesRecord(), true)
	want(t, "a retry before the acknowledgement writes", nextRequestChangesRecord(), false)
	want(t, "error after the acknowledgement", m.runShortLivedClient(), nil)
	want(t, "the next lock writes", nextRequestChangesRecord(), false)
}

func TestAskVoteReportsANewQuarantineWhileTheReplicaSyncs(t *testing.T) {
	t.Parallel()
	successor := newGroup(t, newScriptServer(t), edit{}, "a", "b").promote()
	successor.attach("a", time.Minute)
	successor.tryLock()
	result := successor.run(wire.AskVote(&successor.rules, wire.NoEviction))
	report, _ := wire.ParseVoteReport(result, &successor.rules)
	want(t, "remaining quarantine", report.QuarantineLeft, groupTTL+protocol.ReplicaLag)
}

// A replica that is still syncing may be partitioned, so the outcome depends on whether the other has stayed connected.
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
			m := newGroup(t, server, edit{}, "a", "b")
			m.attach("b", time.Hour)
			m.pass(time.Second)
			m.hasClient = false
			if test.reconnects {
				m.attach("a", 0)
			}
			m.pass(time.Minute)

			report, ok := wire.ParseVoteReport(m.run(wire.AskVote(&m.rules, wire.NoEviction)), &m.rules)
			want(t, "the report is valid", ok, true)
			want(t, "predicted error", report.Abstention, test.wantErr)
			want(t, "error of the lock", m.runShortLivedClient(), test.wantErr)
		})
	}
}
