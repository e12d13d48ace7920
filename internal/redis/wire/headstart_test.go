package wire_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/redlocktest"
)

// clockStandIn comes before a script. Its verbs are the seconds and the microseconds that TIME answers.
const clockStandIn = `local real_call = redis.call
local redis = setmetatable({}, {__index = redis})
function redis.call(command, ...)
  if command == 'TIME' then return {'%d', '%d'} end
  return real_call(command, ...)
end
`

// longAfterSave is late enough that a further save would change the time of the last one.
const longAfterSave = 1100 * time.Millisecond

// watcher is a client that watches a new server. The server is real, and only the time of its scripts is simulated.
type watcher struct {
	t      *testing.T
	server redis.UniversalClient
	rules  protocol.Rules
	now    time.Time
	record string
}

// newWatcher returns a watcher of an empty server, at a given time after the second of the server's last save has begun.
func newWatcher(t *testing.T, sinceSave time.Duration) *watcher {
	redlocktest.RequireServer(t)
	server := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	w := &watcher{t: t, server: server, rules: protocol.Rules{N: 1, Guard: true, MaxTTL: groupTTL}}
	w.do("FLUSHALL")
	w.do("SAVE")
	w.now = time.Unix(server.LastSave(t.Context()).Val(), 0).Add(sinceSave)
	return w
}

func (w *watcher) do(command ...any) {
	want(w.t, fmt.Sprint("error of ", command), w.server.Do(w.t.Context(), command...).Err(), nil)
}

func (w *watcher) admit(admit protocol.Admit) protocol.EpochStatus {
	admit.ClientUnixMillis = uint64(w.now.UnixMilli())
	admit.WatchRecord = w.record
	req := admit.Request()
	var encoder wire.Encoder
	encoder.Configure(w.rules, groupTTL, wire.NoEviction)
	command := encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt)
	command[1] = fmt.Sprintf(clockStandIn, w.now.Unix(), w.now.Nanosecond()/1000) + command[1].(string)
	value, err := w.server.Do(w.t.Context(), command...).Result()
	reply := wire.ParseReply(&req, wire.Result{Value: value, Err: err}, &w.rules)
	want(w.t, "error of Admit", reply.Err, nil)
	return protocol.EpochStatusOf(&reply)
}

// check does what the periodic check does, and then lets time pass.
func (w *watcher) check(pause time.Duration) {
	w.record = w.admit(protocol.Admit{GivesHeadStart: true}).WatchRecord
	w.now = w.now.Add(pause)
}

// headStart starts the quarantine, and returns how much of it is over at once.
func (w *watcher) headStart() time.Duration {
	w.admit(protocol.Admit{ExpectEpoch: true})
	epoch, ok := protocol.ParseEpoch(w.server.Get(w.t.Context(), keyspace.Epoch).Val())
	want(w.t, "the epoch is well-formed", ok, true)
	return w.now.Sub(epoch.Admitted)
}

// The Bootstrap of the oldest clients refuses a database that has any key.
func TestAWatchLeavesAnEmptyDatabaseEmpty(t *testing.T) {
	t.Parallel()
	w := newWatcher(t, longAfterSave)
	for range 5 {
		w.check(time.Second)
		want(t, "keys", w.server.DBSize(t.Context()).Val(), int64(0))
	}
	want(t, "head start", w.headStart(), 5*time.Second)
}

func TestAWatchGoesOnWhenTheOtherKeysAreGone(t *testing.T) {
	t.Parallel()
	w := newWatcher(t, longAfterSave)
	w.do("SET", "cached", "page")
	w.check(time.Second)
	want(t, "record of the client", w.record, "")
	w.do("PERSIST", keyspace.Identity) // It would expire by the real clock.
	w.do("DEL", "cached")
	w.check(time.Second)
	want(t, "keys", w.server.DBSize(t.Context()).Val(), int64(0))
	want(t, "head start", w.headStart(), 2*time.Second)
}

// Between two checks another client may bootstrap the server and take a lock, which the server then loses.
func TestTheRecordOfAClientDoesNotOutliveAnEpoch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		sinceSave time.Duration
		lose      func(w *watcher)
	}{
		{"flush", longAfterSave, func(w *watcher) { w.do("FLUSHDB") }},
		{"deletion", longAfterSave, func(w *watcher) { w.do("DEL", keyspace.Epoch) }},
		{"flush and save in the second of the last save", 0, func(w *watcher) {
			w.do("FLUSHDB")
			w.do("SAVE")
		}},
		{"flush and save before the server's coarse clock has left that second", time.Second + kernelTick, func(w *watcher) {
			w.do("FLUSHDB")
			w.do("SAVE")
		}},
		{"flush and a later save", longAfterSave, func(w *watcher) {
			time.Sleep(time.Second)
			w.do("FLUSHDB")
			w.do("SAVE")
			// Only the time of the save tells of the loss now, because its second is over.
			w.now = w.now.Add(1500 * time.Millisecond)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWatcher(t, c.sinceSave)
			w.check(500 * time.Millisecond)
			w.do("SET", keyspace.Epoch, "any")
			c.lose(w)
			want(t, "head start", w.headStart(), time.Duration(0))
		})
	}
}

func TestTheRecordOfAClientExpiresWithoutChecks(t *testing.T) {
	t.Parallel()
	for pause, headStart := range map[time.Duration]time.Duration{3 * time.Second: 3 * time.Second, 3001 * time.Millisecond: 0} {
		w := newWatcher(t, longAfterSave)
		w.check(pause)
		want(t, fmt.Sprint("head start after ", pause), w.headStart(), headStart)
	}
}

// The old master may still vote then, so that time must not count once a replica has come.
func TestAMasterWithoutReplicasGivesAClientNoRecordBehindSentinel(t *testing.T) {
	t.Parallel()
	w := newWatcher(t, longAfterSave)
	w.rules.Sentinel = true
	w.rules.Lag = protocol.ReplicaLag
	w.check(time.Second)
	want(t, "record of the client", w.record, "")
}
