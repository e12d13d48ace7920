package redlock_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

func refuseEveryDial(context.Context, string, string) (net.Conn, error) { return nil, errDown }

func TestEveryConstructorReportsAllProblems(t *testing.T) {
	newCluster := func(options redis.ClusterOptions) *redis.ClusterClient {
		options.Dialer = refuseEveryDial
		client := redis.NewClusterClient(&options)
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	cluster := newCluster(redis.ClusterOptions{Addrs: []string{"127.0.0.1:1"}})
	empty := newCluster(redis.ClusterOptions{})
	fixed := newCluster(redis.ClusterOptions{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return nil, errDown }})
	sentinel := redis.NewFailoverClusterClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}, Dialer: refuseEveryDial})
	defer sentinel.Close()

	badTTL := redlock.WithTTL(-time.Second)
	twoNames := redlock.WithNodeNames("a", "b")
	// Every error must also report the invalid TTL. A phrase that starts with "not: " must be absent.
	assertConfigError := func(phrases ...string) func(*redlock.Locker, error) {
		return func(locker *redlock.Locker, err error) {
			t.Helper()
			for _, phrase := range append(phrases, "TTL -1s") {
				phrase, isUnwanted := strings.CutPrefix(phrase, "not: ")
				if locker != nil || !errors.Is(err, redlock.ErrConfig) || strings.Contains(err.Error(), phrase) == isUnwanted {
					t.Errorf("got %v, want an ErrConfig that has %q: %t", err, phrase, !isUnwanted)
				}
			}
		}
	}
	assertConfigError("no nodes")(redlock.NewClients(nil, badTTL))
	assertConfigError("node 2: the client is nil", "node 3: the client is nil", "not: node 1", "2 node names for 3")(
		redlock.NewClients([]node.Client{newModelServer(0), nil, (*modelServer)(nil)}, badTTL, twoNames))
	assertConfigError("node 1: the client is nil", "2 node names for 1")(redlock.New([]redis.UniversalClient{nil}, badTTL, twoNames))
	assertConfigError("node 2 is nil", "not: node 1", "WithNodeNames cannot be used")(redlock.NewNodes([]node.Node{newModelServer(0), nil}, badTTL, twoNames))
	assertConfigError("-1 voters", "not: node names")(redlock.NewCluster(cluster, redlock.ClusterOptions{Voters: -1}, badTTL, twoNames))
	assertConfigError("2 node names for 3", "remove the braces")(redlock.NewCluster(cluster, redlock.ClusterOptions{}, badTTL, twoNames, redlock.WithNamespace("{a}")))
	assertConfigError("no Addrs")(redlock.NewCluster(empty, redlock.ClusterOptions{}, badTTL))
	assertConfigError("not: no Addrs")(redlock.NewCluster(fixed, redlock.ClusterOptions{}, badTTL))
	assertConfigError("no Addrs", "2 node names for 1")(redlock.NewCluster(empty, redlock.ClusterOptions{}, badTTL, twoNames, redlock.WithBestEffort()))
	assertConfigError("2 node names for 1")(redlock.NewUniversal(sentinel, badTTL, twoNames))
}

// selfWrappingClient makes its own node, as the clients of a simulation do.
type selfWrappingClient struct{ *modelServer }

func (c selfWrappingClient) NewNode(options node.Options) (owned *node.Redis, used node.Node) {
	options.Name = "its own"
	owned = node.NewClient(c.modelServer, options)
	return owned, owned
}

func TestClientMayMakeItsOwnNode(t *testing.T) {
	modelNodes(1).run(t, func(f *client) {
		c := &client{fleet: f.fleet}
		c.mustOpen(redlock.NewClients([]node.Client{selfWrappingClient{f.models[0]}}, c.withEventRecorder(nil)...))
		c.assertEqual("node", c.lastEvent(redlock.NodeAdded).Node, "its own")
	})
}
