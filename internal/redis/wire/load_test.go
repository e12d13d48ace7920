package wire_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

func TestLoadCommandsChangeNothing(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	onEmbeddedAndRealServer(t, func(t *testing.T, eval evalFunc) {
		for _, rules := range []protocol.Rules{{}, {Namespace: "shop:"}, {Witness: true}, {Sentinel: true}, {HashTag: "{tag}"}} {
			var encoder wire.Encoder
			encoder.Configure(rules, time.Minute, wire.NoEviction)
			for op := range protocol.Op(protocol.OpCount) {
				if wire.IsInfo(op) {
					continue
				}
				load := encoder.EncodeLoad(op)
				require.Equal(t, fmt.Sprint("result for ", op), eval(load[1:]...), any(int64(0)))
			}
		}
		require.Equal(t, "keys", eval("return redis.call('DBSIZE')", 0), any(int64(0)))
	})
}

// A load command prevents NOSCRIPT retries only if it loads the same script variant that the requests use.
func TestLoadCommandHasTheScriptOfItsRequests(t *testing.T) {
	t.Parallel()
	handoff := new(protocol.Handoff{Key: "shop:k", Value: "v"}.Request())
	var encoder wire.Encoder
	encoder.Configure(protocol.Rules{Namespace: "shop:"}, time.Minute, wire.NoEviction)
	load := encoder.EncodeLoad(handoff.Op)
	command := encoder.Encode([]*protocol.Request{handoff}, true, wire.NoReceipt)
	require.Equal(t, "same script", load[1] == command[1], true)

	op, isLoad := wire.ParseLoad(load)
	require.Equal(t, "the load command is recognised", isLoad, true)
	require.Equal(t, "operation", op, handoff.Op)
	_, isLoad = wire.ParseLoad(command)
	require.Equal(t, "the request is a load command", isLoad, false)
}
