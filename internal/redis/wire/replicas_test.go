package wire_test

// These tests are about the rule for a master behind Sentinel (R9), in replicas.lua.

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
	"github.com/quorumlock/redlock/redlocktest"
)

// afterAnyQuarantine is long enough for each quarantine in these tests.
const afterAnyQuarantine = 24 * time.Second

func newScriptServer(t *testing.T) redis.UniversalClient {
	redlocktest.RequireServer(t)
	return redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
}

// failOverInSilence promotes the replica b and lets a follow it, while the old master hears nothing of that.
func failOverInSilence(old *master) *master {
	old.cut("a", "b")
	successor := old.promote()
	successor.attach("a", 0)
	return successor
}

func TestRoutineOfReplicasCostsNoVote(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	for name, play := range map[string]func(m *master){
		"the replicas restart in turn": func(m *master) {
			for _, replica := range []string{"a", "b"} {
				m.detach(replica)
				m.pass(5 * time.Second)
				m.attach(replica, 5*time.Second)
				m.pass(7 * time.Second)
			}
		},
		"the replicas return at other addresses": func(m *master) {
			for _, replica := range []string{"a", "b"} {
				m.cut(replica)
				m.pass(4 * time.Second)
				m.attach("new "+replica, 0)
				m.pass(2 * time.Second)
			}
			m.detach("new a")
		},
		"a replica is listed twice while it gets its copy": func(m *master) {
			m.attach("b", 5*time.Second)
			m.attach("other name of b", 0).fields = ",type=rdb-channel"
			m.pass(2 * time.Second)
			m.detach("b", "other name of b")
		},
		"two new replicas take long to load their copy": func(m *master) {
			m.hasClient = false
			m.pass(4 * time.Second)
			m.hasClient = true
			m.pass(2 * time.Second)
			m.grants = nil // The pause after the idle time is not at issue.
			for _, replica := range []string{"c", "d"} {
				m.attach(replica, 0).loadedAt = m.now.Add(20 * time.Second)
			}
			m.pass(time.Second)
			m.send(protocol.Admit{}.Request()) // Another client connects.
			m.pass(20 * time.Second)
		},
		"replicas leave for good, five minutes apart": func(m *master) {
			m.attach("c", 0)
			m.pass(2 * time.Second)
			m.detach("c")
			m.pass(5*time.Minute + time.Second)
			m.detach("b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newGroup(t, server, edit{}, "a", "b")
			play(m)
			m.pass(5 * time.Second)
			want(t, "longest pause", m.longestPause(), groupStep)
		})
	}
}

// An operator who took such a replica for a spare one would restart the only one that follows.
func TestOperatorsSeeThatAReplicaStillLoadsItsCopy(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	m.attach("b", 0).loadedAt = m.now.Add(time.Minute)
	m.pass(2 * time.Second)
	report, _ := wire.ParseVoteReport(m.run(wire.AskVote(&m.rules, wire.NoEviction)), &m.rules)
	want(t, "replicas", report.Replicas, wire.ReplicaCounts{Expected: 2, Attached: 2, Online: 1})
	_, expected, _ := wire.ParseRecount(m.run(wire.RecountReplicas(&m.rules)))
	want(t, "expected after a recount", expected, int64(1))
}

// The fast path counts the new replicas, sets the key, and then leaves the token to the general path.
func TestReplicasAreAskedOnceForALock(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a")
	m.rules.Fencing = true
	m.hasClient = false
	m.pass(4 * time.Second)
	m.tryLock() // From now on a replica follows only if it acknowledges a later write.
	m.pass(time.Second)
	for _, name := range []string{"b", "c"} {
		m.attach(name, 0).acknowledged = 1
	}
	key := m.rules.Namespace + "k"
	token := uint64(m.now.UnixMicro())
	counter := redis.Z{Score: float64(token), Member: keyspace.CounterMember(key)}
	want(t, "error of ZADD", m.server.ZAdd(t.Context(), m.rules.Namespace+keyspace.Counters, counter).Err(), nil)
	reply := m.send(protocol.Acquire{Key: key, Value: writer, TTL: groupTTL, ProposedToken: token}.Request())
	want(t, "error", reply.Err, nil)
	want(t, "token", reply.Token, token+1)
}

// Nobody may have watched the replicas for hours. One that has never reconnected proves that there was no break.
func TestIdleMasterVotesAfterOneAcknowledgement(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	m.hasClient = false
	m.attach("b", 0)
	m.pass(time.Hour)
	m.hasClient = true
	m.pass(groupStep)
	want(t, "error at first", m.lastErr, nodeerror.ErrReplicaUnconfirmed)
	m.pass(time.Second)
	want(t, "error a second later", m.lastErr, nil)
}

func TestRenewalsOnASuccessorWhoseReplicaLoadsItsCopy(t *testing.T) {
	t.Parallel()
	old := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	old.detach("a", "b")
	successor := old.promote()
	successor.pass(time.Second)
	want(t, "before the replica is there", successor.renew(groupTTL), nodeerror.ErrNoReplica)
	successor.pass(3 * time.Second)
	successor.attach("a", 6*time.Second)
	successor.pass(groupStep)
	want(t, "a key that expires within the lag", successor.renew(3*time.Second), nodeerror.ErrRecentlyPromoted)
	want(t, "a key that outlives the lag", successor.renew(groupTTL), nil)
	successor.pass(protocol.ReplicaLag - groupStep)
	want(t, "at the end of the lag", successor.renew(groupTTL), nil)
	successor.pass(groupStep)
	want(t, "after the lag", successor.renew(groupTTL), nodeerror.ErrReplicaSyncing)
	successor.pass(4 * time.Second)
	want(t, "once the replica follows", successor.renew(time.Second), nil)
}

func TestCopiesThatArriveCostASuccessorNoSecondQuarantine(t *testing.T) {
	t.Parallel()
	old := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	old.detach("a", "b")
	successor := old.promote()
	successor.attach("a", 5*time.Second)
	successor.pass(time.Second)
	successor.attach("the old master", 6*time.Second)
	successor.pass(groupTTL + protocol.ReplicaLag)
	want(t, "error", successor.lastErr, nil)
}

func TestRecountOfReplicasThatAreGoneForGood(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b", "c")
	m.detach("b", "c")
	m.pass(groupStep)
	m.hasClient = false
	m.pass(time.Hour)
	m.tryLock()
	want(t, "replicas are missing", errors.Is(m.lastErr, nodeerror.ErrReplicaMissing), true)
	want(t, "the error names the command", strings.Contains(m.lastErr.Error(), "--recount-replicas"), true)

	before, after, ok := wire.ParseRecount(m.run(wire.RecountReplicas(&m.rules)))
	want(t, "expected before and after", [2]int64{before, after}, [2]int64{3, 1})
	want(t, "the result is understood", ok, true)
	m.hasClient = true
	m.pass(time.Second + groupStep)
	want(t, "error after the recount", m.lastErr, nil)
}

// An operator's question must not count as a sign of life, or store anything else.
func TestAskVoteChangesNothing(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	m.hasClient = false
	m.pass(time.Second)
	readRecord := func() string { return m.server.Get(t.Context(), m.rules.Namespace+keyspace.Follow).Val() }
	record := readRecord()
	_, abstains := wire.ParseAbstention(m.run(wire.AskVote(&m.rules, wire.NoEviction)), &m.rules)
	want(t, "the master abstains", abstains, false)
	want(t, "the follow record", readRecord(), record)
}

func TestClockThatIsSetBackRevivesNoReplica(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	without := edit{"distrust_acknowledgements(epoch.identity, follow)", ""}
	for name, broken := range map[string]edit{"with the rule": {}, "without it": without} {
		t.Run(name, func(t *testing.T) {
			m := newGroup(t, server, broken, "a", "b")
			m.cut("a", "b")
			cutAt := m.now
			m.pass(afterAnyQuarantine)
			m.now = cutAt
			m.pass(groupStep)
			want(t, "the master grants again", m.lastErr == nil, broken == without)
		})
	}
}

// The step is too small for the follow record to show it, so only the negative lag does.
func TestReplicaWhoseLastAcknowledgementIsInTheFutureDoesNotFollow(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	m.cut("a", "b")
	m.now = m.now.Add(-2 * time.Second)
	m.pass(groupStep)
	want(t, "error", m.lastErr, nodeerror.ErrNoReplica)
}

func TestFastPathServesAMasterWhoseReplicasFollow(t *testing.T) {
	t.Parallel()
	m := newGroup(t, newScriptServer(t), edit{}, "a", "b")
	m.broken = edit{"if fast_result then", "assert(fast_result, 'the fast path has given up')\nif fast_result then"}
	m.pass(2 * time.Second)
	want(t, "error", m.lastErr, nil)
}
