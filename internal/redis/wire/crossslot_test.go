package wire_test

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// recordingServerLua is a stub server that reports the Valkey version in ARGV[1], if any. It records each command.
// Every key exists, but a command whose first key is "denied" fails.
const recordingServerLua = `
local commands = {}
local function record(...)
  commands[#commands + 1] = table.concat({...}, ' ')
  if select(2, ...) == 'denied' then
    return {err = 'denied'}
  end
  return select('#', ...) - 1
end
local redis = {call = record, pcall = record, VALKEY_VERSION_NUM = tonumber(table.remove(ARGV, 1))}
`

// On Valkey 9, scripts must split multi-key commands that may span hash slots. The expected value is "commands sent ->
// reply". The cluster tests in package acceptance cover the underlying failure when they run on Valkey 9.1.
func TestValkey9GetsNoCommandAcrossHashSlots(t *testing.T) {
	t.Parallel()
	const valkey8, valkey9 = 0x080101, 0x090102
	script := recordingServerLua + wire.CrossSlotLua + `
		local reply = redis.pcall(unpack(ARGV))
		return table.concat(commands, ', ') .. ' -> ' .. (type(reply) == 'table' and reply.err or reply)`
	onEmbeddedAndRealServer(t, func(t *testing.T, eval evalFunc) {
		for _, c := range []struct {
			args []any
			want string
		}{
			{[]any{"", "EXISTS", "a", "b"}, "EXISTS a b -> 2"},
			{[]any{valkey8, "EXISTS", "a", "b"}, "EXISTS a b -> 2"},
			{[]any{valkey9, "EXISTS", "a", "b"}, "EXISTS a, EXISTS b -> 2"},
			{[]any{valkey9, "DEL", "a", "q:{a}", "b"}, "DEL a, DEL q:{a}, DEL b -> 3"},
			{[]any{valkey9, "EXISTS", "a", "q:{a}", "{a}{b}"}, "EXISTS a q:{a} {a}{b} -> 3"},
			{[]any{valkey9, "EXISTS", "a}b", "q:{a}b}"}, "EXISTS a}b, EXISTS q:{a}b} -> 2"},
			{[]any{valkey9, "EXISTS", "{}{a}", "{a}"}, "EXISTS {}{a}, EXISTS {a} -> 2"},
			{[]any{valkey9, "EXISTS", "a", "denied", "b"}, "EXISTS a, EXISTS denied -> denied"},
			{[]any{valkey9, "SET", "a", "b"}, "SET a b -> 2"},
		} {
			require.Equal(t, fmt.Sprint(c.args), eval(append([]any{script, 0}, c.args...)...), any(c.want))
		}
	})
}
