package goredis

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/background"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// noSentinelTimeout stands for the node timeout of a borrowedClient that needs none: it has no Sentinel.
const noSentinelTimeout time.Duration = 0

// NewShardMap implements driver.Sharded.
func (b *borrowedClient) NewShardMap() driver.ShardMap {
	switch inner := b.unwrapped.(type) {
	case *redis.ClusterClient:
		m := &clusterMap{client: b.client, cluster: inner, affixes: keyAffixesOf(inner, b.timeout)}
		m.loader = background.Task{UntilClosed: b.backgroundConnect.UntilClosed, Step: m.load}
		return m
	case *redis.Ring:
		return ringMap{client: b.client, ring: inner, affixes: keyAffixesOf(inner, b.timeout)}
	}
	return nil
}

// keyAffixes are what the hooks of a client put around each key. go-redis chooses the shard after they have run.
type keyAffixes struct{ prefix, suffix string }

func keyAffixesOf(client redis.UniversalClient, timeout time.Duration) keyAffixes {
	prefix, suffix, _ := strings.Cut(userclient.ProbePipeline(client, timeout, userclient.SampleKey).Key, userclient.SampleKey)
	return keyAffixes{prefix: prefix, suffix: suffix}
}

func (a keyAffixes) around(key string) string { return a.prefix + key + a.suffix }

// ringMap is the driver.ShardMap of a Ring.
type ringMap struct {
	// client is ring, or the application's wrapper around it.
	client  redis.UniversalClient
	ring    *redis.Ring
	affixes keyAffixes
}

func (ringMap) Load(context.Context) {}

func (m ringMap) AddrOf(key string) string {
	shard, err := m.ring.GetShardClientForKey(m.affixes.around(key))
	if err != nil {
		return ""
	}
	return shard.Options().Addr
}

func (m ringMap) NewClient() driver.Client { return borrow(m.client, m.ring, noSentinelTimeout, 0) }

// clusterMap is the driver.ShardMap of a ClusterClient.
type clusterMap struct {
	// client is cluster, or the application's wrapper around it.
	client  redis.UniversalClient
	cluster *redis.ClusterClient
	affixes keyAffixes
	// isLoaded says that go-redis knows the hash slots. Until then MasterForKey asks the servers, and may block.
	isLoaded atomic.Bool
	loader   background.Task
}

func (m *clusterMap) Load(ctx context.Context) {
	select {
	case <-m.loader.Start():
	case <-ctx.Done():
	}
}

// load tries a key of each third of the hash slots, because go-redis may refuse one whose master has failed.
func (m *clusterMap) load(ctx context.Context) {
	for _, key := range []string{"a", "b", "c"} {
		_, err := m.cluster.MasterForKey(ctx, key)
		m.isLoaded.CompareAndSwap(false, err == nil)
		if nodeerror.ServerReplied(err) || nodeerror.IsUnreachable(err) {
			return
		}
	}
}

func (m *clusterMap) AddrOf(key string) string {
	if !m.isLoaded.Load() {
		m.loader.Start()
		return ""
	}
	master, err := m.cluster.MasterForKey(context.Background(), m.affixes.around(key))
	if err != nil {
		return ""
	}
	return master.Options().Addr
}

func (m *clusterMap) NewClient() driver.Client {
	return clusterShardClient{borrowedClient: borrow(m.client, m.cluster, noSentinelTimeout, 0), cluster: m.cluster}
}

// clusterShardClient is a borrowedClient that looks for a failover whenever a pipeline gets no reply. A master that is
// frozen or cut off sends no MOVED, so go-redis would stay with it for up to a minute.
type clusterShardClient struct {
	*borrowedClient
	cluster *redis.ClusterClient
}

func (c clusterShardClient) Connect() driver.Conn {
	return clusterShardConn{Conn: c.borrowedClient.Connect(), cluster: c.cluster}
}

type clusterShardConn struct {
	driver.Conn
	cluster *redis.ClusterClient
}

func (c clusterShardConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	err := c.Conn.Do(ctx, commands, results)
	if !nodeerror.ServerReplied(err) {
		c.cluster.ReloadState(ctx) // This works in the background, and go-redis limits its rate.
	}
	return err
}
