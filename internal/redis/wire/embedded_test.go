package wire_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// embeddedFixture runs the real scripts on an embedded server in virtual time. Locker B is subscribed.
type embeddedFixture struct {
	*testing.T
	client redis.UniversalClient
	rules  protocol.Rules
}

func runOnEmbeddedServer(t *testing.T, name string, test func(f *embeddedFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			client := redlocktest.New(t, 1, redlocktest.Piped()).Node(0).Client()
			subscription := client.Subscribe(t.Context(), keyspace.Channel(lockerID("B")))
			t.Cleanup(func() { _ = subscription.Close() })
			subscription.Channel()
			synctest.Wait()
			test(&embeddedFixture{T: t, client: client, rules: protocol.Rules{N: 1}})
		})
	})
}

// do runs a Redis command that must succeed.
func (f *embeddedFixture) do(words ...any) {
	f.Helper()
	require.NoError(f, f.client.Do(f.Context(), words...).Err())
}

// sendBatch sends the requests in one command, and returns their replies.
func (f *embeddedFixture) sendBatch(requests ...protocol.Request) (replies []protocol.Reply) {
	f.Helper()
	var batch []*protocol.Request
	for i := range requests {
		require.Equal(f, "the requests can share a command", i == 0 || wire.CanShareCommand(&requests[0], &requests[i]), true)
		batch = append(batch, &requests[i])
	}
	var encoder wire.Encoder
	encoder.Configure(f.rules, time.Minute, wire.NoEviction)
	receipt := wire.NewReceipt()
	value, err := f.client.Do(f.Context(), encoder.Encode(batch, true, receipt)...).Result()
	require.NoError(f, err)
	for i, req := range batch {
		result := receipt.CheckPart(wire.Result{Value: value}, req, i, len(batch))
		replies = append(replies, wire.ParseReply(req, result, &f.rules))
	}
	return replies
}

func (f *embeddedFixture) send(req protocol.Request) protocol.Reply {
	f.Helper()
	return f.sendBatch(req)[0]
}

// requireKey checks the value of a key and the time until it expires.
func (f *embeddedFixture) requireKey(key, value string, left time.Duration) {
	f.Helper()
	require.Equal(f, "value of "+key, f.client.Get(f.Context(), key).Val(), value)
	require.Equal(f, "TTL of "+key, f.client.PTTL(f.Context(), key).Val(), left)
}
