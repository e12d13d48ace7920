package goredis

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/test/require"
)

// newClusterOfOneMaster returns a client whose ClusterSlots callback reports the master "127.0.0.1:1", along with the
// error of readSlots.
func newClusterOfOneMaster(readSlots func() error) *redis.ClusterClient {
	return redis.NewClusterClient(&redis.ClusterOptions{
		Dialer: refuseDial,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:1"}}}}, readSlots()
		},
	})
}

// Reading the hash slots takes 1 s, and AddrOf must not wait for it. The only master is at 127.0.0.1:1.
func TestShardOfAKeyIsUnknownUntilTheClusterHasAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newClusterOfOneMaster(func() error {
			time.Sleep(time.Second)
			return nil
		})
		shards := newAdapter(t, cluster, time.Second).(driver.Sharded).NewShardMap()
		require.Equal(t, "at first", shards.AddrOf("key"), "")
		time.Sleep(2 * time.Second)
		began := time.Now()
		// An older go-redis leaves out a loopback host that comes from ClusterSlots.
		require.Equal(t, "later", strings.TrimPrefix(shards.AddrOf("key"), "127.0.0.1"), ":1")
		require.Equal(t, "time waited", time.Since(began), 0)
	})
}

// Load looks up the masters of several keys, because newer versions of go-redis reject a key whose master has failed.
// It gives up after an error reply or if the cluster is unreachable. tries counts the reads of the hash slots.
func TestLoadTriesFurtherKeysOnlyIfThatMayHelp(t *testing.T) {
	for failure, wantMoreTries := range map[error]bool{
		resp.ServerError("NOAUTH log in"): false,
		syscall.ECONNREFUSED:              false,
		errors.New("a master is down"):    true,
	} {
		synctest.Test(t, func(t *testing.T) {
			var tries atomic.Int32
			cluster := newClusterOfOneMaster(func() error {
				tries.Add(1)
				return failure
			})
			shards := newAdapter(t, cluster, time.Second).(driver.Sharded).NewShardMap()
			shards.Load(t.Context())
			require.Equal(t, "more tries after "+failure.Error(), tries.Load() > 1, wantMoreTries)
			require.Equal(t, "shard", shards.AddrOf("key"), "")
		})
	}
}

func TestRingWithoutShardsHasNoneForAKey(t *testing.T) {
	shards := newAdapter(t, redis.NewRing(&redis.RingOptions{}), time.Second).(driver.Sharded).NewShardMap()
	require.Equal(t, "shard", shards.AddrOf("key"), "")
}

// A frozen or partitioned master sends no MOVED, so a missing reply must trigger a reload of the hash slots.
func TestOnlyAPipelineWithoutAReplyLooksForAFailover(t *testing.T) {
	for outcome, wantReads := range map[error]int32{nil: 0, resp.ServerError("OOM full"): 0, errHostDown: 1} {
		synctest.Test(t, func(t *testing.T) {
			var reads atomic.Int32
			cluster := newClusterOfOneMaster(func() error {
				reads.Add(1)
				return nil
			})
			cluster.AddHook(pipelineHook(func(context.Context, []redis.Cmder, redis.ProcessPipelineHook) error { return outcome }))
			shard := newAdapter(t, cluster, time.Second).(driver.Sharded).NewShardMap().NewClient()
			defer shard.Close()
			_, err := send(t, shard.Connect(), "get", "a")
			require.Equal(t, "error", err, outcome)
			time.Sleep(time.Second)
			require.Equal(t, "reads of the hash slots", reads.Load(), wantReads)
		})
	}
}

// A hook may rewrite keys. A request that is queued for the wrong shard would be affected by that shard's outages.
func TestShardIsChosenByTheKeyAfterTheHooks(t *testing.T) {
	affix := pipelineHook(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		cmds[0].Args()[3] = "prod:" + cmds[0].Args()[3].(string) + ":v2"
		return next(ctx, cmds)
	})
	readSlots := func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{
			{End: 8191, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:1"}}},
			{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:2"}}},
		}, nil
	}
	for _, appClient := range []redis.UniversalClient{
		redis.NewRing(&redis.RingOptions{Dialer: refuseDial, Addrs: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"}}),
		redis.NewClusterClient(&redis.ClusterOptions{Dialer: refuseDial, ClusterSlots: readSlots}),
	} {
		client := newBorrowedClient(appClient, time.Second, 0)
		plain := client.NewShardMap()
		plain.Load(t.Context())
		appClient.AddHook(affix)
		hooked := client.NewShardMap()
		hooked.Load(t.Context())
		for key := range strings.SplitSeq("abcdefghijklmnop", "") {
			require.Equal(t, key, hooked.AddrOf(key), plain.AddrOf("prod:"+key+":v2"))
		}
		client.Close()
		_ = appClient.Close()
	}
}
