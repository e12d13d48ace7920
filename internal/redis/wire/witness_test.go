package wire_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/redlocktest"
)

// encodingStandIn comes before a script. It makes OBJECT ENCODING answer by the last command that has changed a key.
// Its verbs are the encodings after SET, INCRBY and APPEND.
const encodingStandIn = `local encoding_after, encoding = {SET = %q, INCRBY = %q, APPEND = %q}, false
local function with_encodings(run_command)
  return function(command, ...)
    if command == 'OBJECT' then return encoding end
    encoding = encoding_after[command] or encoding
    return run_command(command, ...)
  end
end
local redis = setmetatable({call = with_encodings(redis.call), pcall = with_encodings(redis.pcall)}, {__index = redis})
`

// The rows for Valkey 9.1 have the encodings that 9.1.2 reports, so that any server can show how the script takes them.
// The tests of the witness in package acceptance show that copies are noticed, on the server that is installed.
func TestEncodingsThatServeAsAWitness(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	client := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	for _, server := range []struct {
		name                               string
		afterSet, afterIncrBy, afterAppend string
		serves, needsIncrBy                bool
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
			want(t, "error of FLUSHALL", client.FlushAll(ctx).Err(), nil)
			want(t, "error of RESETSTAT", client.ConfigResetStat(ctx).Err(), nil)
			var encoder wire.Encoder
			encoder.Configure(protocol.Rules{N: 1, Guard: true, Witness: true}, 0, wire.NoEviction)
			command := encoder.Encode([]*protocol.Request{new(protocol.Watch{}.Request())}, true, wire.NoReceipt)
			standIn := fmt.Sprintf(encodingStandIn, server.afterSet, server.afterIncrBy, server.afterAppend)
			command[1] = standIn + command[1].(string)

			err := client.Do(ctx, command...).Err()
			if server.serves {
				want(t, "error", err, nil)
			} else {
				want(t, "refused", strings.Contains(fmt.Sprint(err), wire.WitnessUnusable), true)
			}
			want(t, "the witness stays", client.Exists(ctx, keyspace.Witness).Val() == 1, server.serves)
			want(t, "INCRBY has run", strings.Contains(client.Info(ctx, "commandstats").Val(), "incrby"), server.needsIncrBy)
		})
	}
}
