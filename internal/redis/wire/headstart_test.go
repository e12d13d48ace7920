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

// longAfterSave is late enough that a further save would change the time of the last one.
const longAfterSave = 1100 * time.Millisecond

// watcher is a client that periodically checks a new server. The time that it has watched the server counts towards the
// first quarantine, as a "head start" (see lua/quarantine/head-start.lua). The server is real, but its scripts see a
// simulated clock.
type watcher struct {
	t      *testing.T
	server redis.UniversalClient
	rules  protocol.Rules
	now    time.Time
	record string
}

// newWatcher returns a watcher of an empty server. The simulated clock starts at LASTSAVE plus sinceSave.
func newWatcher(t *testing.T, sinceSave time.Duration) *watcher {
	redlocktest.RequireServer(t)
	server := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	w := &watcher{t: t, server: server, rules: protocol.Rules{N: 1, Guard: true, MaxTTL: lockTTL}}
	w.mustDo("FLUSHALL")
	w.mustDo("SAVE")
	w.now = time.Unix(server.LastSave(t.Context()).Val(), 0).Add(sinceSave)
	return w
}

func (w *watcher) mustDo(command ...any) {
	require.Equal(w.t, fmt.Sprint("error of ", command), w.server.Do(w.t.Context(), command...).Err(), nil)
}

func (w *watcher) mustAdmit(admit protocol.Admit) protocol.EpochStatus {
	admit.ClientUnixMillis = uint64(w.now.UnixMilli())
	admit.WatchRecord = w.record
	req := admit.Request()
	var encoder wire.Encoder
	encoder.Configure(w.rules, lockTTL, wire.NoEviction)
	command := encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt)
	command[1] = fmt.Sprintf(fakeClockLua, w.now.Unix(), w.now.Nanosecond()/1000) + command[1].(string)
	value, err := w.server.Do(w.t.Context(), command...).Result()
	reply := wire.ParseReply(&req, wire.Result{Value: value, Err: err}, &w.rules)
	require.Equal(w.t, "error of Admit", reply.Err, nil)
	return protocol.EpochStatusOf(&reply)
}

// checkThenAdvance runs the periodic check, and then advances the simulated clock by pause.
func (w *watcher) checkThenAdvance(pause time.Duration) {
	w.record = w.mustAdmit(protocol.Admit{GivesHeadStart: true}).WatchRecord
	w.now = w.now.Add(pause)
}

// headStart starts the quarantine, and returns how much of it counts as already elapsed.
func (w *watcher) headStart() time.Duration {
	w.mustAdmit(protocol.Admit{ExpectEpoch: true})
	epoch, ok := protocol.ParseEpoch(w.server.Get(w.t.Context(), keyspace.Epoch).Val())
	require.Equal(w.t, "the epoch is well-formed", ok, true)
	return w.now.Sub(epoch.Admitted)
}

// Watching a new server shortens its quarantine by a head start. It must not create a key, because a Bootstrap in an
// enclosing namespace would take that for a lock.
func TestAWatchLeavesAnEmptyDatabaseEmpty(t *testing.T) {
	t.Parallel()
	w := newWatcher(t, longAfterSave)
	for range 5 {
		w.checkThenAdvance(time.Second)
		require.Equal(t, "keys", w.server.DBSize(t.Context()).Val(), int64(0))
	}
	require.Equal(t, "head start", w.headStart(), 5*time.Second)
}

// The watch record is stored on the server while the database has other keys, and moves to the client when they are
// gone. The head start covers both periods.
func TestWatchContinuesWhenTheOtherKeysAreGone(t *testing.T) {
	t.Parallel()
	w := newWatcher(t, longAfterSave)
	w.mustDo("SET", "cached", "page")
	w.checkThenAdvance(time.Second)
	require.Equal(t, "record of the client", w.record, "")
	w.mustDo("PERSIST", keyspace.Identity) // It would expire by the real clock.
	w.mustDo("DEL", "cached")
	w.checkThenAdvance(time.Second)
	require.Equal(t, "keys", w.server.DBSize(t.Context()).Val(), int64(0))
	require.Equal(t, "head start", w.headStart(), 2*time.Second)
}

// Between two checks, another client may bootstrap the server and acquire a lock, which the server then loses. The
// quarantine must then get no head start.
func TestWatchRecordDoesNotOutliveAnEpoch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		sinceSave time.Duration
		lose      func(w *watcher)
	}{
		{"flush", longAfterSave, func(w *watcher) { w.mustDo("FLUSHDB") }},
		{"deletion", longAfterSave, func(w *watcher) { w.mustDo("DEL", keyspace.Epoch) }},
		{"flush and save in the second of the last save", 0, func(w *watcher) {
			w.mustDo("FLUSHDB")
			w.mustDo("SAVE")
		}},
		{"flush and save before the server's coarse clock has left that second", time.Second + kernelTick, func(w *watcher) {
			w.mustDo("FLUSHDB")
			w.mustDo("SAVE")
		}},
		{"flush and a later save", longAfterSave, func(w *watcher) {
			time.Sleep(time.Second)
			w.mustDo("FLUSHDB")
			w.mustDo("SAVE")
			// The second of the save has passed, so only the changed save time reveals the data loss.
			w.now = w.now.Add(1500 * time.Millisecond)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWatcher(t, c.sinceSave)
			w.checkThenAdvance(500 * time.Millisecond)
			w.mustDo("SET", keyspace.Epoch, "any")
			c.lose(w)
			require.Equal(t, "head start", w.headStart(), time.Duration(0))
		})
	}
}

// The time for which a client has watched a new server counts towards its quarantine, as a head start. The head start
// is lost after more than 3 s without a check.
func TestWatchRecordExpiresWithoutChecks(t *testing.T) {
	t.Parallel()
	for pause, headStart := range map[time.Duration]time.Duration{3 * time.Second: 3 * time.Second, 3001 * time.Millisecond: 0} {
		w := newWatcher(t, longAfterSave)
		w.checkThenAdvance(pause)
		require.Equal(t, fmt.Sprint("head start after ", pause), w.headStart(), headStart)
	}
}

// While a master has no replicas, the old master may still vote. That time must not count towards the quarantine once a
// replica connects.
func TestSentinelMasterWithoutReplicasGivesNoWatchRecord(t *testing.T) {
	t.Parallel()
	w := newWatcher(t, longAfterSave)
	w.rules.Sentinel = true
	w.rules.Lag = protocol.ReplicaLag
	w.checkThenAdvance(time.Second)
	require.Equal(t, "record of the client", w.record, "")
}
