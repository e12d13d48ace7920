package wire_test

// This file simulates a Sentinel deployment for the real scripts. They run on one real server, with INFO and TIME
// stubbed out, so minutes of replication are simulated quickly and with exact timing.

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

const (
	lockTTL = 10 * time.Second
	// attemptInterval is the time between two attempts of a client.
	attemptInterval = 250 * time.Millisecond
	// kernelTick is how far the coarse clock, which INFO uses to compute a replica's lag, trails the precise clock.
	kernelTick = 4 * time.Millisecond
	// instantSync is the sync duration of a replica that is online as soon as it attaches.
	instantSync time.Duration = 0
)

// fakeInfoAndTimeLua is prepended to a script. It takes the INFO text and the time in µs from two extra arguments.
const fakeInfoAndTimeLua = `local now, info, real_call = table.remove(ARGV), table.remove(ARGV), redis.call
local redis = {pcall = redis.pcall, error_reply = redis.error_reply}
function redis.call(command, ...)
  if command == 'INFO' then return info end
  if command == 'TIME' then return {string.sub(now, 1, -7), string.sub(now, -6)} end
  return real_call(command, ...)
end
`

// scriptPatch replaces text in the scripts, to show why a rule is needed.
type scriptPatch struct{ old, new string }

// unpatched leaves the scripts unchanged.
var unpatched scriptPatch

// deployment is a simulated Sentinel deployment.
type deployment struct {
	t       *testing.T
	server  redis.UniversalClient
	now     time.Time
	masters []*master
	patch   scriptPatch
	// hashBySource maps the original source of a script to the hash of its stubbed and patched version.
	hashBySource map[string]string
}

// master is one master of a deployment. Each master has its own key namespace.
type master struct {
	*deployment
	identity string
	rules    protocol.Rules
	offset   int
	syncs    int
	commands int
	links    map[string]*replicaLink
	// hasClient makes a client try to acquire a lock every attemptInterval.
	hasClient bool
	// grants lists the time of each granted lock. lastLockErr is the result of the latest attempt.
	grants      []time.Time
	lastLockErr error
}

// replicaLink is a master's view of one replica.
type replicaLink struct {
	// onlineAt is when the master finishes sending its snapshot.
	onlineAt time.Time
	// loadedAt is when the replica finishes loading the snapshot. Until then it sends keepalives, but acknowledges no
	// writes.
	loadedAt time.Time
	// isPartitioned means that nothing arrives from the replica, although its connection is still open.
	isPartitioned  bool
	acknowledged   int
	acknowledgedAt time.Time
	// extraInfoFields is appended to the replica's line in INFO.
	extraInfoFields string
}

// newVotingMaster creates a deployment and returns its master, which has the given replicas and an active client.
func newVotingMaster(t *testing.T, server redis.UniversalClient, patch scriptPatch, replicas ...string) *master {
	d := &deployment{t: t, server: server, now: time.Unix(1_800_000_000, 0), patch: patch, hashBySource: map[string]string{}}
	m := d.newMaster()
	for _, name := range replicas {
		m.attach(name, instantSync)
	}
	vouch := protocol.Vouch{Identity: m.identity, Floor: 1, MaxTTL: lockTTL}
	require.Equal(t, "vouch", m.send(vouch.Request()).Vote, quorum.Granted)
	d.advance(2 * time.Second)
	require.Equal(t, "error at the start", m.lastLockErr, nil)
	return m
}

func (d *deployment) newMaster() *master {
	number := len(d.masters) + 1
	namespace := fmt.Sprintf("%s/%d:", d.t.Name(), number)
	m := &master{deployment: d, identity: fmt.Sprintf("%040d", number), links: map[string]*replicaLink{}, hasClient: true}
	m.rules = protocol.Rules{Guard: true, Sentinel: true, N: 1, MaxTTL: lockTTL, Lag: protocol.ReplicaLag, Namespace: namespace}
	d.masters = append(d.masters, m)
	return m
}

// promoteReplica returns a new master with a copy of the library's records on m. It does not change the replicas of m.
func (m *master) promoteReplica() *master {
	successor := m.newMaster()
	for _, key := range []string{keyspace.Epoch, keyspace.Identity, keyspace.Follow} {
		successor.mustSet(key, m.server.Get(m.t.Context(), m.rules.Namespace+key).Val(), 0)
	}
	return successor
}

func (m *master) mustSet(key, value string, ttl time.Duration) {
	require.Equal(m.t, "error of SET", m.server.Set(m.t.Context(), m.rules.Namespace+key, value, ttl).Err(), nil)
}

// attach connects or reconnects a replica whose sync takes syncTime.
func (m *master) attach(name string, syncTime time.Duration) *replicaLink {
	m.syncs++
	m.links[name] = &replicaLink{onlineAt: m.now.Add(syncTime), acknowledgedAt: m.now.Add(syncTime)}
	return m.links[name]
}

// resetStatistics does what CONFIG RESETSTAT does.
func (m *master) resetStatistics() {
	m.syncs = 0
	m.commands = 0
}

// detach closes the connections of replicas.
func (m *master) detach(names ...string) {
	for _, name := range names {
		delete(m.links, name)
	}
}

// partition stops all traffic from the replicas, without closing their connections.
func (m *master) partition(names ...string) {
	for _, name := range names {
		m.links[name].isPartitioned = true
	}
}

// advance moves the clock of the whole deployment forward. Meanwhile, replicas acknowledge once a second, and clients
// try to acquire locks.
func (d *deployment) advance(duration time.Duration) {
	for end := d.now.Add(duration); d.now.Before(end); {
		d.now = d.now.Add(attemptInterval)
		for _, m := range d.masters {
			m.receiveAcknowledgements()
			if m.hasClient {
				m.tryLock()
			}
		}
	}
}

func (m *master) receiveAcknowledgements() {
	for _, l := range m.links {
		if l.isPartitioned || m.now.Sub(l.acknowledgedAt) < time.Second {
			continue
		}
		l.acknowledgedAt = m.now
		if !m.now.Before(l.loadedAt) {
			l.acknowledged = m.offset
		}
	}
}

// tryLock tries to acquire a lock with a new name. Like a Locker, it starts the quarantine or the catch-up if the
// master needs one.
func (m *master) tryLock() {
	acquire := protocol.Acquire{Key: fmt.Sprint(m.rules.Namespace, m.now.UnixMilli()), Value: writerValue, TTL: lockTTL}
	clientMillis := uint64(m.now.UnixMilli())
	m.lastLockErr = m.send(acquire.Request()).Err
	switch {
	case m.lastLockErr == nil:
		m.grants = append(m.grants, m.now)
	case errors.Is(m.lastLockErr, nodeerror.ErrNoValidEpoch):
		m.send(protocol.Admit{ExpectEpoch: true, MinQuarantine: lockTTL, ClientUnixMillis: clientMillis}.Request())
	case errors.Is(m.lastLockErr, nodeerror.ErrCatchingUp):
		m.send(protocol.CatchUp{Floor: 1, SurveyedAt: uint64(m.now.UnixMicro()), ClientUnixMillis: clientMillis}.Request())
	}
}

// renewKeyExpiringIn sets a key with the given remaining TTL, and returns the error of renewing it.
func (m *master) renewKeyExpiringIn(left time.Duration) error {
	m.mustSet("held", writerValue, left)
	return m.send(protocol.Extend{Key: m.rules.Namespace + "held", Value: writerValue, TTL: lockTTL}.Request()).Err
}

func (m *master) send(req protocol.Request) protocol.Reply {
	var encoder wire.Encoder
	encoder.Configure(m.rules, lockTTL, wire.NoEviction)
	result := m.mustEval(encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt))
	if wire.TakesSeveralLocks(req.Op) {
		result = result.([]any)[0]
	}
	return wire.ParseReply(&req, wire.Result{Value: result}, &m.rules)
}

// mustEval runs an EVAL command as this master. Every script advances the replication offset, as it almost always does
// on a real server.
func (m *master) mustEval(command []any) any {
	command[0] = "evalsha"
	command[1] = m.mustLoadScript(command[1].(string))
	result, err := m.server.Do(m.t.Context(), append(command, m.info(), m.now.UnixMicro())...).Result()
	if err != nil {
		m.t.Fatal(err)
	}
	m.offset++
	m.commands++
	return result
}

// mustLoadScript loads the stubbed and patched version of a script on first use, and returns its hash.
func (d *deployment) mustLoadScript(source string) string {
	if d.hashBySource[source] == "" {
		hash, err := d.server.ScriptLoad(d.t.Context(), fakeInfoAndTimeLua+strings.ReplaceAll(source, d.patch.old, d.patch.new)).Result()
		require.Equal(d.t, "error of SCRIPT LOAD", err, nil)
		d.hashBySource[source] = hash
	}
	return d.hashBySource[source]
}

func (m *master) info() string {
	lines := []string{"role:master"}
	for i, name := range slices.Sorted(maps.Keys(m.links)) {
		l := m.links[name]
		state := "online"
		lag := m.now.Add(-kernelTick).Unix() - l.acknowledgedAt.Unix()
		if m.now.Before(l.onlineAt) {
			state = "wait_bgsave"
			lag = 0
		}
		lines = append(lines, fmt.Sprintf("slave%d:ip=%s,port=6379,state=%s,offset=%d,lag=%d%s", i, name, state, l.acknowledged, lag, l.extraInfoFields))
	}
	lines = append(lines,
		"master_replid:"+m.identity,
		fmt.Sprint("master_repl_offset:", m.offset),
		fmt.Sprint("sync_full:", m.syncs),
		"sync_partial_ok:0",
		fmt.Sprint("total_commands_processed:", m.commands))
	return strings.Join(lines, "\r\n") + "\r\n"
}

// hasHadTwoHolders reports whether two masters have granted locks less than one TTL apart. For the same lock name, that
// would violate mutual exclusion.
func (d *deployment) hasHadTwoHolders() bool {
	for i, one := range d.masters {
		for _, other := range d.masters[:i] {
			for _, at := range one.grants {
				overlaps := func(otherAt time.Time) bool { return at.Sub(otherAt).Abs() < lockTTL }
				if slices.ContainsFunc(other.grants, overlaps) {
					return true
				}
			}
		}
	}
	return false
}

// longestGapBetweenGrants returns the longest time without a grant of this master, from its first grant until now.
func (m *master) longestGapBetweenGrants() (longest time.Duration) {
	times := append(slices.Clone(m.grants), m.now)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}
