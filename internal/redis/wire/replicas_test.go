package wire_test

// These tests cover the voting rule for a master behind Sentinel (R9), which replicas.lua implements. A replica
// "follows" a master if it is online and has recently acknowledged the master's writes.

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// afterAnyQuarantine is long enough for each quarantine in these tests.
const afterAnyQuarantine = 24 * time.Second

func newScriptServer(t *testing.T) redis.UniversalClient {
	redlocktest.RequireServer(t)
	return redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
}

// failOverDuringPartition partitions replicas a and b from the old master, promotes b, and attaches a to it. It returns
// the new master.
func failOverDuringPartition(old *master) *master {
	old.partition("a", "b")
	successor := old.promoteReplica()
	successor.attach("a", instantSync)
	return successor
}

// A client tries to acquire a lock every attemptInterval. None of these routine operations may make an attempt fail.
func TestRoutineReplicaChangesDoNotInterruptVoting(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	for name, scenario := range map[string]func(m *master){
		"the replicas restart in turn": func(m *master) {
			for _, replica := range []string{"a", "b"} {
				m.detach(replica)
				m.advance(5 * time.Second)
				m.attach(replica, 5*time.Second)
				m.advance(7 * time.Second)
			}
		},
		"the replicas return at other addresses": func(m *master) {
			for _, replica := range []string{"a", "b"} {
				m.partition(replica)
				m.advance(4 * time.Second)
				m.attach("new "+replica, instantSync)
				m.advance(2 * time.Second)
			}
			m.detach("new a")
		},
		"a replica is listed twice during its sync": func(m *master) {
			m.attach("b", 5*time.Second)
			m.attach("other name of b", instantSync).extraInfoFields = ",type=rdb-channel"
			m.advance(2 * time.Second)
			m.detach("b", "other name of b")
		},
		"two new replicas take long to load their snapshot": func(m *master) {
			m.hasClient = false
			m.advance(4 * time.Second)
			m.hasClient = true
			m.advance(2 * time.Second)
			m.grants = nil // The pause after the idle time is expected.
			for _, replica := range []string{"c", "d"} {
				m.attach(replica, instantSync).loadedAt = m.now.Add(20 * time.Second)
			}
			m.advance(time.Second)
			m.send(protocol.Admit{}.Request()) // Another client connects.
			m.advance(20 * time.Second)
		},
		"replicas are removed permanently, five minutes apart": func(m *master) {
			m.attach("c", instantSync)
			m.advance(2 * time.Second)
			m.detach("c")
			m.advance(5*time.Minute + time.Second)
			m.detach("b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newVotingMaster(t, server, unpatched, "a", "b")
			scenario(m)
			m.advance(5 * time.Second)
			require.Equal(t, "longest gap between grants", m.longestGapBetweenGrants(), attemptInterval)
		})
	}
}

// An operator who mistook a loading replica for a healthy one might restart the only replica that is in sync.
func TestVoteReportShowsALoadingReplica(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.attach("b", instantSync).loadedAt = m.now.Add(time.Minute)
	m.advance(2 * time.Second)
	report, _ := wire.ParseVoteReport(m.mustEval(wire.AskVote(&m.rules, wire.NoEviction)), &m.rules)
	require.Equal(t, "replicas", report.Replicas, wire.ReplicaCounts{Expected: 2, Attached: 2, Online: 1})
	_, expected, _ := wire.ParseRecount(m.mustEval(wire.RecountReplicas(&m.rules)))
	require.Equal(t, "expected after a recount", expected, int64(1))
}

// The fast path counts the new replicas and sets the key, but leaves the token to the general path. A second replica
// check there would expect the new replicas, and fail.
func TestReplicasAreCheckedOncePerLock(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a")
	m.rules.Fencing = true
	m.hasClient = false
	m.advance(4 * time.Second)
	m.tryLock() // From now on a replica follows only if it acknowledges a later write.
	m.advance(time.Second)
	for _, name := range []string{"b", "c"} {
		m.attach(name, instantSync).acknowledged = 1
	}
	key := m.rules.Namespace + "k"
	token := uint64(m.now.UnixMicro())
	counter := redis.Z{Score: float64(token), Member: keyspace.CounterMember(key)}
	require.Equal(t, "error of ZADD", m.server.ZAdd(t.Context(), m.rules.Namespace+keyspace.Counters, counter).Err(), nil)
	reply := m.send(protocol.Acquire{Key: key, Value: writerValue, TTL: lockTTL, ProposedToken: token}.Request())
	require.NoError(t, reply.Err)
	require.Equal(t, "token", reply.Token, token+1)
}

// No client may have checked the replicas for hours. A replica that has stayed connected throughout proves that no
// other master can have voted.
func TestIdleMasterVotesAfterOneAcknowledgement(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.hasClient = false
	m.attach("b", instantSync)
	m.advance(time.Hour)
	m.hasClient = true
	m.advance(attemptInterval)
	require.Equal(t, "error at first", m.lastLockErr, nodeerror.ErrReplicaUnconfirmed)
	m.advance(time.Second)
	require.Equal(t, "error a second later", m.lastLockErr, nil)
}

// The lag is the time for which the old master may still vote. For that long after a replica attaches, the new master
// renews only keys that outlive the lag. It then renews nothing until the replica has finished its 6 s sync.
func TestRenewalsOnANewMasterWhileItsReplicaSyncs(t *testing.T) {
	t.Parallel()
	old := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	old.detach("a", "b")
	successor := old.promoteReplica()
	successor.advance(time.Second)
	require.Equal(t, "before the replica is there", successor.renewKeyExpiringIn(lockTTL), nodeerror.ErrNoReplica)
	successor.advance(3 * time.Second)
	successor.attach("a", 6*time.Second)
	successor.advance(attemptInterval)
	require.Equal(t, "a key that expires within the lag", successor.renewKeyExpiringIn(3*time.Second), nodeerror.ErrRecentlyPromoted)
	require.Equal(t, "a key that outlives the lag", successor.renewKeyExpiringIn(lockTTL), nil)
	successor.advance(protocol.ReplicaLag - attemptInterval)
	require.Equal(t, "at the end of the lag", successor.renewKeyExpiringIn(lockTTL), nil)
	successor.advance(attemptInterval)
	require.Equal(t, "after the lag", successor.renewKeyExpiringIn(lockTTL), nodeerror.ErrReplicaSyncing)
	successor.advance(4 * time.Second)
	require.Equal(t, "once the replica follows", successor.renewKeyExpiringIn(time.Second), nil)
}

// Two replicas finish syncs of 5 s and 6 s during the new master's quarantine of lockTTL plus ReplicaLag. A simulated
// client keeps trying to acquire locks, and must succeed once that time has passed.
func TestCompletedSyncsDoNotRestartTheQuarantine(t *testing.T) {
	t.Parallel()
	old := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	old.detach("a", "b")
	successor := old.promoteReplica()
	successor.attach("a", 5*time.Second)
	successor.advance(time.Second)
	successor.attach("the old master", 6*time.Second)
	successor.advance(lockTTL + protocol.ReplicaLag)
	require.NoError(t, successor.lastLockErr)
}

// A master stops voting when two of its three replicas are missing, and an hour without clients does not change that. A
// recount makes it expect only the remaining replica.
func TestRecountAfterReplicasAreRemovedPermanently(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b", "c")
	m.detach("b", "c")
	m.advance(attemptInterval)
	m.hasClient = false
	m.advance(time.Hour)
	m.tryLock()
	require.Equal(t, "replicas are missing", errors.Is(m.lastLockErr, nodeerror.ErrReplicaMissing), true)
	require.Equal(t, "the error names the command", strings.Contains(m.lastLockErr.Error(), "--recount-replicas"), true)

	before, after, ok := wire.ParseRecount(m.mustEval(wire.RecountReplicas(&m.rules)))
	require.Equal(t, "expected before and after", [2]int64{before, after}, [2]int64{3, 1})
	require.Equal(t, "the result is understood", ok, true)
	m.hasClient = true
	m.advance(time.Second + attemptInterval)
	require.Equal(t, "error after the recount", m.lastLockErr, nil)
}

// A diagnostic query must not refresh the follow record, which tracks when the replicas were last checked.
func TestAskVoteChangesNothing(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.hasClient = false
	m.advance(time.Second)
	readRecord := func() string { return m.server.Get(t.Context(), m.rules.Namespace+keyspace.Follow).Val() }
	record := readRecord()
	_, abstains := wire.ParseAbstention(m.mustEval(wire.AskVote(&m.rules, wire.NoEviction)), &m.rules)
	require.Equal(t, "the master abstains", abstains, false)
	require.Equal(t, "the follow record", readRecord(), record)
}

// Setting the clock back to the start of a partition makes the replicas' last acknowledgements look recent. The master
// must not grant locks again. As a control, it does so when the rule is removed from the script.
func TestClockThatIsSetBackRevivesNoReplica(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	disableRule := scriptPatch{"distrust_acknowledgements(epoch.identity, follow)", ""}
	for name, patch := range map[string]scriptPatch{"with the rule": {}, "without it": disableRule} {
		t.Run(name, func(t *testing.T) {
			m := newVotingMaster(t, server, patch, "a", "b")
			m.partition("a", "b")
			cutAt := m.now
			m.advance(afterAnyQuarantine)
			m.now = cutAt
			m.advance(attemptInterval)
			require.Equal(t, "the master grants again", m.lastLockErr == nil, patch == disableRule)
		})
	}
}

// The clock step is too small to be detected from the follow record, so only the negative lag reveals it.
func TestReplicaWhoseLastAcknowledgementIsInTheFutureDoesNotFollow(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.partition("a", "b")
	m.now = m.now.Add(-2 * time.Second)
	m.advance(attemptInterval)
	require.Equal(t, "error", m.lastLockErr, nodeerror.ErrNoReplica)
}

func TestFastPathServesAMasterWhoseReplicasFollow(t *testing.T) {
	t.Parallel()
	m := newVotingMaster(t, newScriptServer(t), unpatched, "a", "b")
	m.patch = scriptPatch{"if fast_result then", "assert(fast_result, 'the fast path has given up')\nif fast_result then"}
	clear(m.hashBySource) // The patch applies only to scripts that are loaded after this point.
	m.advance(2 * time.Second)
	require.NoError(t, m.lastLockErr)
}
