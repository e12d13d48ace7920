package node_test

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/conformance"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestGoRedis(t *testing.T) {
	conformance.Test(t, func(n *redlocktest.Node, o node.Options, dial conformance.Dial) *node.Redis {
		options := n.Options()
		options.Dialer = dial
		client := redis.NewClient(options)
		t.Cleanup(func() { _ = client.Close() })
		return node.New(client, o)
	})
}
