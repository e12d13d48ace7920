package wire_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// fakeClockLua is prepended to a script. Its format arguments are the seconds and microseconds that TIME returns.
const fakeClockLua = `local real_call = redis.call
local redis = setmetatable({}, {__index = redis})
function redis.call(command, ...)
  if command == 'TIME' then return {'%d', '%d'} end
  return real_call(command, ...)
end
`

// watcher is a client that periodically checks a new server. The time that it has watched the server counts towards the
// first quarantine, as a "head start" (see lua/quarantine/head-start.lua). The server is real, but its scripts see a
// simulated clock.
type watcher struct {
	t      *testing.T
	server redis.UniversalClient
	rules  protocol.Rules
	now    time.Time
}

// newWatcher returns a watcher of an empty server.
func newWatcher(t *testing.T) *watcher {
	redlocktest.RequireServer(t)
	server := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	rules := protocol.Rules{N: 1, Guard: true, MaxTTL: lockTTL}
	return &watcher{t: t, server: server, rules: rules, now: time.Now().Truncate(time.Second)}
}

func (w *watcher) mustDo(command ...any) {
	require.Equal(w.t, fmt.Sprint("error of ", command), w.server.Do(w.t.Context(), command...).Err(), nil)
}

func (w *watcher) mustAdmit(admit protocol.Admit) {
	admit.ClientUnixMillis = uint64(w.now.UnixMilli())
	req := admit.Request()
	var encoder wire.Encoder
	encoder.Configure(w.rules, lockTTL, wire.NoEviction)
	command := encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt)
	command[1] = fmt.Sprintf(fakeClockLua, w.now.Unix(), w.now.Nanosecond()/1000) + command[1].(string)
	value, err := w.server.Do(w.t.Context(), command...).Result()
	reply := wire.ParseReply(&req, wire.Result{Value: value, Err: err}, &w.rules)
	require.Equal(w.t, "error of Admit", reply.Err, nil)
}

// checkThenAdvance runs the periodic check, and then advances the simulated clock by pause.
func (w *watcher) checkThenAdvance(pause time.Duration) {
	w.mustAdmit(protocol.Admit{GivesHeadStart: true})
	w.now = w.now.Add(pause)
}

// headStart starts the quarantine, and returns how much of it counts as already elapsed.
func (w *watcher) headStart() time.Duration {
	w.mustAdmit(protocol.Admit{ExpectEpoch: true})
	epoch, ok := protocol.ParseEpoch(w.server.Get(w.t.Context(), keyspace.Epoch).Val())
	require.Equal(w.t, "the epoch is well-formed", ok, true)
	return w.now.Sub(epoch.Admitted)
}

func TestWatchingANewServerGivesAHeadStart(t *testing.T) {
	t.Parallel()
	w := newWatcher(t)
	for range 5 {
		w.checkThenAdvance(time.Second)
	}
	require.Equal(t, "head start", w.headStart(), 5*time.Second)
}

// Between two checks, another client may give the server an epoch and acquire a lock, which the server then loses. The
// quarantine must then get no head start.
func TestWatchRecordDoesNotOutliveAnEpoch(t *testing.T) {
	t.Parallel()
	for name, loss := range map[string][]any{"flush": {"FLUSHDB"}, "deletion": {"DEL", keyspace.Epoch}} {
		w := newWatcher(t)
		w.checkThenAdvance(500 * time.Millisecond)
		w.mustAdmit(protocol.Admit{ExpectEpoch: true})
		w.mustDo(loss...)
		require.Equal(t, "head start after a "+name, w.headStart(), time.Duration(0))
	}
}

// The head start is lost after more than 3 s without a check.
func TestWatchRecordExpiresWithoutChecks(t *testing.T) {
	t.Parallel()
	w := newWatcher(t)
	w.checkThenAdvance(time.Second)
	left := w.server.PTTL(t.Context(), keyspace.Identity).Val()
	require.Equal(t, fmt.Sprintf("a lifetime of %v is within 3 s", left), 0 < left && left <= 3*time.Second, true)
	w.mustDo("DEL", keyspace.Identity) // It would expire by the real clock.
	require.Equal(t, "head start", w.headStart(), time.Duration(0))
}

// While a master has no replicas, the old master may still vote. That time must not count towards the quarantine once a
// replica connects.
func TestSentinelMasterWithoutReplicasGivesNoWatchRecord(t *testing.T) {
	t.Parallel()
	w := newWatcher(t)
	w.rules.Sentinel = true
	w.rules.Lag = protocol.ReplicaLag
	w.checkThenAdvance(time.Second)
	require.Equal(t, "keys", w.server.DBSize(t.Context()).Val(), int64(0))
}
