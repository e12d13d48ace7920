package wire_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// fakeEncodingLua is prepended to a script. It makes the result of OBJECT ENCODING depend on the last write command.
// Its format arguments are the encodings after SET, INCRBY and APPEND.
const fakeEncodingLua = `local encoding_after, encoding = {SET = %q, INCRBY = %q, APPEND = %q}, false
local function with_encodings(run_command)
  return function(command, ...)
    if command == 'OBJECT' then return encoding end
    encoding = encoding_after[command] or encoding
    return run_command(command, ...)
  end
end
local redis = setmetatable({call = with_encodings(redis.call), pcall = with_encodings(redis.pcall)}, {__index = redis})
`

// The witness guard detects a restart from the encoding of a key, so it must reject servers whose encodings are
// unsuitable. The encodings are stubbed, and the Valkey 9.1 rows use those of 9.1.2. The witness tests in package
// acceptance check on the installed server that copied data is detected.
func TestEncodingsThatServeAsAWitness(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	client := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	for _, server := range []struct {
		name                               string
		afterSet, afterIncrBy, afterAppend string
		isUsable, needsIncrBy              bool
	}{
		{"Redis", "int", "int", "raw", true, false},
		{"Valkey 9.1", "embstr", "int", "raw", true, false},
		{"Valkey 9.1 with a long namespace", "raw", "int", "raw", true, true},
		{"all strings are raw", "raw", "raw", "raw", false, true},
		{"no string is raw", "embstr", "int", "embstr", false, false},
		{"numbers have an unknown encoding", "number", "number", "raw", false, false},
	} {
		t.Run(server.name, func(t *testing.T) {
			ctx := t.Context()
			require.Equal(t, "error of FLUSHALL", client.FlushAll(ctx).Err(), nil)
			require.Equal(t, "error of RESETSTAT", client.ConfigResetStat(ctx).Err(), nil)
			var encoder wire.Encoder
			encoder.Configure(protocol.Rules{N: 1, Guard: true, Witness: true}, 0, wire.NoEviction)
			command := encoder.Encode([]*protocol.Request{new(protocol.Watch{}.Request())}, true, wire.NoReceipt)
			stub := fmt.Sprintf(fakeEncodingLua, server.afterSet, server.afterIncrBy, server.afterAppend)
			command[1] = stub + command[1].(string)

			err := client.Do(ctx, command...).Err()
			if server.isUsable {
				require.NoError(t, err)
			} else {
				require.Equal(t, "refused", strings.Contains(fmt.Sprint(err), wire.WitnessUnusable), true)
			}
			require.Equal(t, "the witness key exists", client.Exists(ctx, keyspace.Witness).Val() == 1, server.isUsable)
			require.Equal(t, "INCRBY has run", strings.Contains(client.Info(ctx, "commandstats").Val(), "incrby"), server.needsIncrBy)
		})
	}
}
