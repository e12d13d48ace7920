package wire_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// keyWithCounterOf returns another key that takes its tokens from the same counter.
func keyWithCounterOf(key string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint(key, i); keyspace.CounterIndex(other) == keyspace.CounterIndex(key) {
			return other
		}
	}
}

// Each token in a batch must exceed the previous value of its counter, and the counter must then cover it (R10). This
// holds whether a proposed token is below, at or above the counter, and when locks share a counter.
func TestTokensOfABatchIncrease(t *testing.T) {
	t.Parallel()
	const before = 100
	keys := []string{"a", "b", keyWithCounterOf("b"), "c"}
	onEmbeddedAndRealServer(t, func(t *testing.T, eval evalFunc) {
		var encoder wire.Encoder
		encoder.Configure(protocol.Rules{N: 1, Fencing: true}, 0, wire.NoEviction)
		random := rand.New(rand.NewPCG(1, 0))
		for range 100 {
			var batch []*protocol.Request
			for _, key := range keys {
				reset := "redis.call('DEL', KEYS[1]) return redis.call('ZADD', KEYS[2], ARGV[1], ARGV[2])"
				eval(reset, 2, key, keyspace.Counters, before, keyspace.CounterMember(key))
				acquire := protocol.Acquire{Key: key, Value: writerValue, TTL: time.Hour, ProposedToken: before - 1 + random.Uint64N(4)}
				batch = append(batch, new(acquire.Request()))
			}
			command := encoder.Encode(batch, true, wire.NoReceipt)
			for i, token := range eval(command[1:]...).([]any) {
				stored := eval("return redis.call('ZSCORE', KEYS[1], ARGV[1]) + 0", 1, keyspace.Counters, keyspace.CounterMember(keys[i]))
				if token.(int64) <= before || token.(int64) > stored.(int64) {
					t.Fatalf("%v: %s got the token %d, and its counter went from %d to %d", command[2:], keys[i], token, before, stored)
				}
			}
		}
	})
}
