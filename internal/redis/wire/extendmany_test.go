package wire_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// extendMany returns a request that extends keys[i], held with writerValue, to a TTL of ttls[i].
func extendMany(repair bool, keys []string, ttls ...time.Duration) *protocol.Request {
	many := protocol.ExtendMany{Repair: repair}
	for i, key := range keys {
		extend := protocol.Extend{Key: key, Value: writerValue, TTL: time.Second, Token: 7}.Request()
		extend.Prepare() // A renewal reuses the arguments of its acquire, whose TTL may differ.
		extend.TTL = ttls[i]
		many.Extends = append(many.Extends, &extend)
	}
	return new(many.Request())
}

func encodeWithGuard(req *protocol.Request) []any {
	var encoder wire.Encoder
	encoder.Configure(protocol.Rules{N: 1, Guard: true, Fencing: true}, 2*time.Hour, wire.NoEviction)
	return encoder.Encode([]*protocol.Request{req}, true, wire.NoReceipt)
}

func TestExtendManySendsTTLsOnlyIfTheyDiffer(t *testing.T) {
	t.Parallel()
	keys := []string{"a", "b"}
	for _, repair := range []bool{false, true} {
		same := encodeWithGuard(extendMany(repair, keys, time.Minute, time.Minute))
		mixed := encodeWithGuard(extendMany(repair, keys, time.Minute, time.Second))
		require.Equal(t, "additional arguments", len(mixed)-len(same), len(keys))
		command, _ := wire.ParseCommand(mixed)
		var decoded []any
		for _, req := range command.Requests {
			decoded = append(decoded, req.TTL, req.Repair)
		}
		require.Equal(t, "decoded", fmt.Sprint(decoded), fmt.Sprint([]any{time.Minute, repair, time.Second, repair}))
	}
	require.Equal(t, "TTL of plain renewals", extendMany(false, keys, time.Minute, time.Second).TTL, time.Second)
	require.Equal(t, "TTL of repairs", extendMany(true, keys, time.Second, time.Minute).TTL, time.Minute)
}

// The request extends three keys to 30 min, 1 h and lastTTL. The outer keys have 10 min left, and k does not exist. A
// TTL above the MaxTTL of 2 h makes a long lock. effects lists each key's remaining minutes, the number of listed long
// locks, and the TTLs in ms that redlock:ttls records for ordinary locks.
func TestExtendManyTreatsEachKeyByItsOwnTTL(t *testing.T) {
	t.Parallel()
	f := newScriptFixture(t)
	keys := []string{"held1", "k", "held2"}
	for _, c := range []struct {
		title, server string
		repair        bool
		lastTTL       time.Duration
		effects       string
	}{
		{"fast path", "usual", false, 2 * time.Hour, "minutes [30 0 120], 0 listed, recorded []"},
		{"repair", "usual", true, 2 * time.Hour, "minutes [30 60 120], 0 listed, recorded []"},
		{"only the long lock is listed", "usual", false, 3 * time.Hour, "minutes [30 0 180], 1 listed, recorded []"},
		{"a quarantine stops only the long lock", "restarted", false, 3 * time.Hour, "minutes [30 0 10], 0 listed, recorded []"},
		{"a longer TTL is recorded too", "no epoch", false, time.Hour, "minutes [30 0 60], 0 listed, recorded [1800000 3600000]"},
		{"a shorter TTL needs no record", "no epoch", false, 20 * time.Minute, "minutes [30 0 20], 0 listed, recorded [1800000]"},
	} {
		ctx := t.Context()
		f.resetServer("k", []string{serverStates[c.server]})
		command := encodeWithGuard(extendMany(c.repair, keys, 30*time.Minute, time.Hour, c.lastTTL))
		require.Equal(t, c.title+": error", f.client.Do(ctx, command...).Err(), nil)
		var minutes []float64
		for _, key := range keys {
			minutes = append(minutes, f.client.PTTL(ctx, key).Val().Round(10*time.Minute).Minutes())
		}
		listed := f.client.ZCard(ctx, "redlock:long").Val()
		var recorded []string
		for _, member := range f.client.ZRange(ctx, "redlock:ttls", 0, -1).Val() {
			if isOfLongLocks := strings.HasSuffix(member, ".0"); !isOfLongLocks {
				recorded = append(recorded, member)
			}
		}
		require.Equal(t, c.title, fmt.Sprintf("minutes %v, %d listed, recorded %v", minutes, listed, recorded), c.effects)
	}
}
