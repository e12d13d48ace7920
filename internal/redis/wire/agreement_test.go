package wire_test

// These tests check that Go and the scripts compute the same things.

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// evalFunc runs a script with the arguments of EVAL, and returns its result.
type evalFunc func(args ...any) any

// onEmbeddedAndRealServer runs a test on an embedded server and on a real one.
func onEmbeddedAndRealServer(t *testing.T, test func(*testing.T, evalFunc)) {
	run := func(t *testing.T, kind redlocktest.Option) {
		client := redlocktest.New(t, 1, kind).Node(0).Client()
		test(t, func(args ...any) any {
			result, err := client.Do(t.Context(), append([]any{"EVAL"}, args...)...).Result()
			require.Equal(t, "error of the script", err, nil)
			return result
		})
	}
	t.Run("embedded", func(t *testing.T) { run(t, redlocktest.Piped()) })
	t.Run("real", func(t *testing.T) {
		redlocktest.RequireServer(t)
		run(t, redlocktest.Processes())
	})
}

// Go and Lua must parse the same slot count and multi-lock size from a waiter's value, whatever metadata the value
// contains. The expected value is "slotCount setSize".
func TestMarksOfWaiters(t *testing.T) {
	t.Parallel()
	onEmbeddedAndRealServer(t, func(t *testing.T, eval evalFunc) {
		for _, value := range []string{"v-_", "v~", "v:", "v:#7*8|", "v:a:b"} {
			for marked, marks := range map[string]string{
				value: "0 0", protocol.WithSlotCount(value, 10_000): "10000 0", protocol.WithSetSize(value, 1): "0 1", protocol.WithSetSize(protocol.WithSlotCount(value, 3), 2): "3 2",
			} {
				require.Equal(t, marked+" in Go", fmt.Sprint(protocol.SlotCount(marked), protocol.SetSize(marked)), marks)
				script := wire.QueueLua + "return (slot_count_of(ARGV[1]) or 0) .. ' ' .. (set_size(ARGV[1]) or 0)"
				require.Equal(t, marked+" in Lua", eval(script, 0, protocol.WaiterName(marked, time.Second)), any(marks))
			}
		}
	})
}

// Go and Lua must agree on the Fair mark. The mark must not change the parsed slot count.
// The expected value is "slotCount isFair".
func TestFairMark(t *testing.T) {
	t.Parallel()
	onEmbeddedAndRealServer(t, func(t *testing.T, eval evalFunc) {
		for _, value := range []string{"v-_", "v:#07"} {
			plain := protocol.WithSlotCount(value, 10)
			for marked, marks := range map[string]string{plain: "10 false", protocol.WithFairMark(plain): "10 true"} {
				require.Equal(t, marked+" in Go", fmt.Sprint(protocol.SlotCount(marked), protocol.HasFairMark(marked)), marks)
				script := wire.QueueLua + "return slot_count_of(ARGV[1]) .. ' ' .. tostring(has_fair_mark(ARGV[1]))"
				require.Equal(t, marked+" in Lua", eval(script, 0, protocol.WaiterName(marked, time.Second)), any(marks))
			}
		}
	})
}

// The keys of a queue and of a set of readers are the same in Go and in the scripts.
func TestQueueKey(t *testing.T) {
	t.Parallel()
	keys := []string{
		"s", "{s}", "s:permit:1", "{s}:permit", "{s}:permit:", "{s}:permit:1", "{s}:permit:12345678901234567890", "{s}:permit:1x",
		"{}:permit:1", "{}{s}:permit:1", "a{s}b:permit:permit:0", "}{s}:permit:1", "{s:permit:1", "{s}\n:permit:1", "{s}permit:1",
		"{s}:permit:1}", "{{}", "{}}", "}{", "{}{", "{}{}",
	}
	onEmbeddedAndRealServer(t, func(t *testing.T, eval evalFunc) {
		for _, key := range keys {
			require.Equal(t, key, eval(wire.KeyNamesLua+"return queue_key(KEYS[1])", 1, key), any(keyspace.Queue(key)))
			require.Equal(t, key, eval(wire.ReadersLua+"return readers_key(KEYS[1])", 1, key), any(keyspace.Readers(key)))
		}
	})
}

// A quadratic search that restarted at each brace would block the server for minutes, and the test would time out.
func TestKeyOfManyBraces(t *testing.T) {
	t.Parallel()
	key := strings.Repeat("{", 256<<10)
	onEmbeddedAndRealServer(t, func(t *testing.T, eval evalFunc) {
		require.Equal(t, "queue", eval(wire.KeyNamesLua+"return queue_key(KEYS[1])", 1, key) == keyspace.Queue(key), true)
		require.Equal(t, "readers", eval(wire.ReadersLua+"return readers_key(KEYS[1])", 1, key) == keyspace.Readers(key), true)
	})
}
