package wire_test

// This file simulates a Sentinel group for the real scripts. One real server runs them, and INFO and TIME tell them
// what the simulation wants. So a minute of replication takes a moment, and every time is exact.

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
	"github.com/quorumlock/redlock/quorum"
)

const (
	groupTTL = 10 * time.Second
	// groupStep is the time between two attempts of a client.
	groupStep = 250 * time.Millisecond
	// kernelTick is how far the coarse clock, from which INFO takes the present for a lag, is behind the precise one.
	kernelTick = 4 * time.Millisecond
)

// standIn comes before a script. It takes the text of INFO and the time in µs from two further arguments.
const standIn = `local now, info, real_call = table.remove(ARGV), table.remove(ARGV), redis.call
local redis = {pcall = redis.pcall, error_reply = redis.error_reply}
function redis.call(command, ...)
  if command == 'INFO' then return info end
  if command == 'TIME' then return {string.sub(now, 1, -7), string.sub(now, -6)} end
  return real_call(command, ...)
end
`

// edit replaces a piece of the scripts, to show what a rule is needed for.
type edit struct{ old, new string }

// group is a simulated Sentinel group.
type group struct {
	t       *testing.T
	server  redis.UniversalClient
	now     time.Time
	masters []*master
	broken  edit
	// hashBySource has the hash under which the server knows the stand-in for each script.
	hashBySource map[string]string
}

// master is one master of a group. Its keys are in a namespace of its own.
type master struct {
	*group
	identity string
	rules    protocol.Rules
	offset   int
	syncs    int
	commands int
	links    map[string]*link
	// hasClient says that a client tries to take a lock at each step.
	hasClient bool
	// grants has the time of each grant, and lastErr is why the last attempt failed.
	grants  []time.Time
	lastErr error
}

// link is what a master knows about one replica.
type link struct {
	// onlineAt is when the master has sent the replica its copy.
	onlineAt time.Time
	// loadedAt is when the replica has loaded that copy. Until then it shows signs of life, but acknowledges nothing.
	loadedAt time.Time
	// isCut says that nothing arrives from the replica any more, although its connection is open.
	isCut          bool
	acknowledged   int
	acknowledgedAt time.Time
	// fields follow those that all servers have.
	fields string
}

// newGroup returns a voting master with these replicas and a client.
func newGroup(t *testing.T, server redis.UniversalClient, broken edit, replicas ...string) *master {
	g := &group{t: t, server: server, now: time.Unix(1_800_000_000, 0), broken: broken, hashBySource: map[string]string{}}
	m := g.newMaster()
	for _, name := range replicas {
		m.attach(name, 0)
	}
	vouch := protocol.Vouch{Identity: m.identity, Floor: 1}
	want(t, "vouch", m.send(vouch.Request()).Vote, quorum.Granted)
	g.pass(2 * time.Second)
	want(t, "error at the start", m.lastErr, nil)
	return m
}

func (g *group) newMaster() *master {
	number := len(g.masters) + 1
	namespace := fmt.Sprintf("%s/%d:", g.t.Name(), number)
	m := &master{group: g, identity: fmt.Sprintf("%040d", number), links: map[string]*link{}, hasClient: true}
	m.rules = protocol.Rules{Guard: true, Sentinel: true, N: 1, MaxTTL: groupTTL, Lag: protocol.ReplicaLag, Namespace: namespace}
	g.masters = append(g.masters, m)
	return m
}

// promote returns a new master that has the library's records of m. Telling m is up to the caller.
func (m *master) promote() *master {
	successor := m.newMaster()
	for _, key := range []string{keyspace.Epoch, keyspace.Identity, keyspace.Follow} {
		successor.set(key, m.server.Get(m.t.Context(), m.rules.Namespace+key).Val(), 0)
	}
	return successor
}

func (m *master) set(key, value string, ttl time.Duration) {
	want(m.t, "error of SET", m.server.Set(m.t.Context(), m.rules.Namespace+key, value, ttl).Err(), nil)
}

// attach connects a replica, whose copy takes the given time.
func (m *master) attach(name string, copyTime time.Duration) *link {
	m.syncs++
	m.links[name] = &link{onlineAt: m.now.Add(copyTime), acknowledgedAt: m.now.Add(copyTime)}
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

// cut silences the connections of replicas.
func (m *master) cut(names ...string) {
	for _, name := range names {
		m.links[name].isCut = true
	}
}

// pass lets time pass. Replicas acknowledge once a second, and clients try to lock.
func (g *group) pass(duration time.Duration) {
	for end := g.now.Add(duration); g.now.Before(end); {
		g.now = g.now.Add(groupStep)
		for _, m := range g.masters {
			m.receiveAcknowledgements()
			if m.hasClient {
				m.tryLock()
			}
		}
	}
}

func (m *master) receiveAcknowledgements() {
	for _, l := range m.links {
		if l.isCut || m.now.Sub(l.acknowledgedAt) < time.Second {
			continue
		}
		l.acknowledgedAt = m.now
		if !m.now.Before(l.loadedAt) {
			l.acknowledged = m.offset
		}
	}
}

// tryLock does what a Locker does to get a lock with a new name.
func (m *master) tryLock() {
	acquire := protocol.Acquire{Key: fmt.Sprint(m.rules.Namespace, m.now.UnixMilli()), Value: writer, TTL: groupTTL}
	clientMillis := uint64(m.now.UnixMilli())
	m.lastErr = m.send(acquire.Request()).Err
	switch {
	case m.lastErr == nil:
		m.grants = append(m.grants, m.now)
	case errors.Is(m.lastErr, nodeerror.ErrNoValidEpoch):
		m.send(protocol.Admit{ExpectEpoch: true, MinQuarantine: groupTTL, ClientUnixMillis: clientMillis}.Request())
	case errors.Is(m.lastErr, nodeerror.ErrCatchingUp):
		m.send(protocol.Settle{Floor: 1, SurveyedAt: uint64(m.now.UnixMicro()), ClientUnixMillis: clientMillis}.Request())
	}
}

// renew returns the error with which the master answers the renewal of a key that has this much time left.
func (m *master) renew(left time.Duration) error {
	m.set("held", writer, left)
	return m.send(protocol.Extend{Key: m.rules.Namespace + "held", Value: writer, TTL: groupTTL}.Request()).Err
}

func (m *master) send(req protocol.Request) protocol.Reply {
	var encoder wire.Encoder
	encoder.Configure(m.rules, groupTTL, wire.NoEviction)
	result := m.run(encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt))
	if wire.TakesSeveralLocks(req.Op) {
		result = result.([]any)[0]
	}
	return wire.ParseReply(&req, wire.Result{Value: result}, &m.rules)
}

// run runs an EVAL command as this master. Each counts as a write, since that of a real server nearly always is one.
func (m *master) run(command []any) any {
	command[0] = "evalsha"
	command[1] = m.load(command[1].(string))
	result, err := m.server.Do(m.t.Context(), append(command, m.info(), m.now.UnixMicro())...).Result()
	if err != nil {
		m.t.Fatal(err)
	}
	m.offset++
	m.commands++
	return result
}

// load gives the server a script with the stand-in and the edit, unless it has that, and returns its hash.
func (g *group) load(source string) string {
	if g.hashBySource[source] == "" {
		hash, err := g.server.ScriptLoad(g.t.Context(), standIn+strings.ReplaceAll(source, g.broken.old, g.broken.new)).Result()
		want(g.t, "error of SCRIPT LOAD", err, nil)
		g.hashBySource[source] = hash
	}
	return g.hashBySource[source]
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
		lines = append(lines, fmt.Sprintf("slave%d:ip=%s,port=6379,state=%s,offset=%d,lag=%d%s", i, name, state, l.acknowledged, lag, l.fields))
	}
	lines = append(lines,
		"master_replid:"+m.identity,
		fmt.Sprint("master_repl_offset:", m.offset),
		fmt.Sprint("sync_full:", m.syncs),
		"sync_partial_ok:0",
		fmt.Sprint("total_commands_processed:", m.commands))
	return strings.Join(lines, "\r\n") + "\r\n"
}

// hasHadTwoHolders reports whether two masters have made grants less than a TTL apart. Those could be of one name.
func (g *group) hasHadTwoHolders() bool {
	for i, one := range g.masters {
		for _, other := range g.masters[:i] {
			for _, at := range one.grants {
				overlaps := func(otherAt time.Time) bool { return at.Sub(otherAt).Abs() < groupTTL }
				if slices.ContainsFunc(other.grants, overlaps) {
					return true
				}
			}
		}
	}
	return false
}

// longestPause returns the longest time without a grant of this master, from its first grant until now.
func (m *master) longestPause() (longest time.Duration) {
	times := append(slices.Clone(m.grants), m.now)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}
