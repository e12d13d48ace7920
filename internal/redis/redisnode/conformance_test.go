package redisnode_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/test/conformance"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

func dialingClient(t *testing.T, n *redlocktest.Node, dial conformance.Dial) *redis.Client {
	options := n.Options()
	options.Dialer = dial
	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestGoRedisDuplex(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	conformance.TestDuplex(t, func(t *testing.T, n *redlocktest.Node, dial conformance.Dial) node.Client {
		const nodeTimeout = time.Minute // The tests' own deadlines expire first.
		return goredis.New(dialingClient(t, n, dial), nodeTimeout, 0)
	})
}

func TestGoRedis(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	conformance.Test(t, func(n *redlocktest.Node, o nodeapi.Options, dial conformance.Dial) *transport.Router {
		return redisnode.New(dialingClient(t, n, dial), o)
	})
}
