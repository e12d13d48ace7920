package wire_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

func TestLoadCommandsChangeNothing(t *testing.T) {
	t.Parallel()
	onBothServers(t, func(t *testing.T, eval evalFunc) {
		for _, rules := range []protocol.Rules{{}, {Namespace: "shop:"}, {Witness: true}, {Sentinel: true}, {HashTag: "{tag}"}} {
			var encoder wire.Encoder
			encoder.Configure(rules, time.Minute, wire.NoEviction)
			for op := range protocol.Op(protocol.OpCount) {
				if wire.IsInfo(op) {
					continue
				}
				load := encoder.EncodeLoad(op)
				want(t, fmt.Sprint("result for ", op), eval(load[1:]...), int64(0))
			}
		}
		want(t, "keys", eval("return redis.call('DBSIZE')", 0), int64(0))
	})
}

// Only with the same script does a load command spare the others a second try.
func TestLoadCommandHasTheScriptOfItsRequests(t *testing.T) {
	t.Parallel()
	pass := new(protocol.Pass{Key: "shop:k", Value: "v"}.Request())
	var encoder wire.Encoder
	encoder.Configure(protocol.Rules{Namespace: "shop:"}, time.Minute, wire.NoEviction)
	load := encoder.EncodeLoad(pass.Op)
	command := encoder.Encode([]*protocol.Request{pass}, true, wire.NoReceipt)
	want(t, "same script", load[1] == command[1], true)

	op, isLoad := wire.ParseLoad(load)
	want(t, "the load command is one", isLoad, true)
	want(t, "its operation", op, pass.Op)
	_, isLoad = wire.ParseLoad(command)
	want(t, "the request is a load command", isLoad, false)
}
