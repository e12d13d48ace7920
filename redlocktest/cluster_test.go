package redlocktest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// The keys with the hash tag {b} lie in slotOfB, which belongs to the first of three masters.
const slotOfB = 3300

func newReplicatedCluster(t *testing.T, opts ...redlocktest.Option) *redlocktest.Cluster {
	t.Helper()
	opts = append(opts, redlocktest.ClusterReplicas(1), redlocktest.ClusterNodeTimeout(time.Second))
	return redlocktest.NewCluster(t, 3, opts...)
}

// mustListSlotKeys returns the keys that a server has in slotOfB, whether or not it serves that slot.
func mustListSlotKeys(t *testing.T, server *redlocktest.ClusterServer) []string {
	t.Helper()
	keys, err := server.Client().ClusterGetKeysInSlot(t.Context(), slotOfB, 100).Result()
	require.NoError(t, err)
	slices.Sort(keys)
	return keys
}

func requireSlotKeys(t *testing.T, server *redlocktest.ClusterServer, want ...string) {
	t.Helper()
	if got := mustListSlotKeys(t, server); !slices.Equal(got, want) {
		t.Fatalf("%s has the keys %q, want %q", server.Addr(), got, want)
	}
}

// When NewCluster returns, all servers are healthy, the replicas are connected and the hash slots are assigned.
func TestClusterIsReadyImmediately(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		masters, replicas int
		// firstSlots is what redis-cli --cluster create chooses.
		firstSlots []int
	}{
		{1, 0, []int{0}},
		{1, 2, []int{0}},
		{3, 1, []int{0, 5461, 10923}},
		{9, 0, []int{0, 1820, 3641, 5461, 7282, 9102, 10923, 12743, 14564}},
	} {
		t.Run(fmt.Sprintf("%d masters with %d replicas", c.masters, c.replicas), func(t *testing.T) {
			if c.masters != 3 { // Starting a cluster is costly, so the default suite keeps only the typical layout.
				slowtest.SkipUnlessEnabledOrRace(t)
			}
			t.Parallel()
			cluster := redlocktest.NewCluster(t, c.masters,
				redlocktest.ClusterReplicas(c.replicas), redlocktest.ClusterNodeTimeout(15*time.Second))
			servers := cluster.Servers()
			for i, server := range servers {
				if info := server.Client().ClusterInfo(t.Context()).Val(); !strings.Contains(info, "cluster_state:ok") {
					t.Errorf("server %d reports %s", i, info)
				}
				info := server.Client().Info(t.Context(), "replication").Val()
				if i >= c.masters && !strings.Contains(info, "master_link_status:up") {
					t.Errorf("server %d reports %s", i, info)
				}
			}
			for i, slot := range c.firstSlots {
				if cluster.MasterOf(slot) != servers[i] || cluster.MasterOf(slot-1) == servers[i] {
					t.Errorf("slot %d is not the first of server %d", slot, i)
				}
				if replicas := cluster.ReplicasOf(servers[i]); len(replicas) != c.replicas {
					t.Errorf("server %d has %d replicas", i, len(replicas))
				}
			}
			options, err := redis.ParseClusterURL(strings.Replace(cluster.URL(), "+cluster", "", 1) + "&max_redirects=1")
			require.NoError(t, err)
			if seeds := slices.Compact(options.Addrs); !slices.Equal(seeds, cluster.Options().Addrs) {
				t.Errorf("the URL has the seeds %q", seeds)
			}
			require.NoError(t, cluster.Client().Set(t.Context(), "a", 1, 0).Err())
		})
	}
}

func TestClusterReplacesAMasterThatIsKilledOrPaused(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	cluster := newReplicatedCluster(t)
	first := cluster.MasterOf(slotOfB)
	second := cluster.ReplicasOf(first)[0]

	first.Kill()
	require.NoError(t, cluster.AwaitHealthy())
	if cluster.MasterOf(slotOfB) != second {
		t.Fatal("the replica has not replaced the killed master")
	}
	require.NoError(t, second.Client().Set(t.Context(), "{b}1", 1, 0).Err())
	require.NoError(t, first.Restart())
	require.NoError(t, cluster.AwaitHealthy())
	requireSlotKeys(t, first, "{b}1")

	second.Pause()
	require.NoError(t, cluster.AwaitHealthy())
	if cluster.MasterOf(slotOfB) != first {
		t.Fatal("the replica has not replaced the paused master")
	}
	second.Resume()
	require.NoError(t, cluster.AwaitHealthy())
	if !slices.Contains(cluster.ReplicasOf(first), second) {
		t.Fatal("the resumed master has not become a replica")
	}
}

// CutBus partitions a master from its cluster, but not from clients. The master keeps accepting writes, which must not
// reach the promoted replica.
func TestClusterPartitionedMasterLosesItsWrites(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	// The long node timeout prevents automatic failovers.
	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(1), redlocktest.ClusterNodeTimeout(time.Minute))
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	require.NoError(t, master.CutBus())
	require.NoError(t, master.Client().Set(t.Context(), "{b}lost", 1, 0).Err())
	time.Sleep(1500 * time.Millisecond) // A replica connects again within a second.
	require.NoError(t, replica.ForceFailover())
	if cluster.MasterOf(slotOfB) != replica {
		t.Fatal("the replica has not taken over")
	}
	require.NoError(t, replica.Client().Set(t.Context(), "{b}kept", 1, 0).Err())
	require.NoError(t, master.Client().Set(t.Context(), "{b}lost too", 1, 0).Err())
	requireSlotKeys(t, replica, "{b}kept")
}

func TestClusterReplicaThatFellBehindTakesOver(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	cluster := newReplicatedCluster(t)
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	require.NoError(t, replica.CutReplication())
	require.NoError(t, master.Client().Set(t.Context(), "{b}lost", 1, 0).Err())
	require.NoError(t, replica.ForceFailover())
	require.NoError(t, replica.MendReplication())
	require.NoError(t, replica.Client().Set(t.Context(), "{b}kept", 1, 0).Err())
	require.NoError(t, cluster.AwaitHealthy())
	requireSlotKeys(t, master, "{b}kept")

	require.NoError(t, master.Failover())
	require.NoError(t, cluster.AwaitHealthy())
	if info := replica.Client().Info(t.Context(), "replication").Val(); !strings.Contains(info, "master_link_status:up") {
		t.Errorf("after MendReplication, the server reports %s", info)
	}
}

// A partitioned master is replaced and stops accepting writes. After MendBus it rejoins as a replica of the new master.
func TestClusterHealsAfterAPartition(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	cluster := newReplicatedCluster(t)
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	master.Pause()
	require.NoError(t, master.CutBus())
	require.NoError(t, cluster.AwaitHealthy())
	master.Resume()
	require.Eventually(t, time.Minute, "the master refuses writes", func() bool {
		return redis.HasErrorPrefix(master.Client().Set(t.Context(), "{b}lost", 1, 0).Err(), "CLUSTERDOWN")
	})
	require.NoError(t, replica.Client().Set(t.Context(), "{b}kept", 1, 0).Err())
	require.NoError(t, master.MendBus())
	require.NoError(t, cluster.AwaitHealthy())
	requireSlotKeys(t, master, "{b}kept")

	// The former master is now a replica, so a partition also stops its replication.
	require.NoError(t, master.CutBus())
	require.NoError(t, replica.Client().Set(t.Context(), "{b}late", 1, 0).Err())
	time.Sleep(1500 * time.Millisecond)
	requireSlotKeys(t, master, "{b}kept")
	if err := master.ForceFailover(); err == nil {
		t.Error("ForceFailover succeeded on a partitioned replica")
	}
}

func TestClusterFailsOverAndMovesSlotsWithAPasswordAndWithoutConfig(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	cluster := newReplicatedCluster(t, redlocktest.Args("--requirepass", "secret", "--rename-command", "CONFIG", ""))
	client := cluster.Client()
	require.NoError(t, client.MSet(t.Context(), "{b}1", 1, "{b}2", 2, "{b}3", 3, "{b}4", 4).Err())
	first := cluster.MasterOf(slotOfB)
	if err := first.Failover(); err == nil {
		t.Error("a master has failed over to itself")
	}
	source := cluster.ReplicasOf(first)[0]
	require.NoError(t, source.Failover())
	require.NoError(t, cluster.AwaitHealthy())
	requireSlotKeys(t, source, "{b}1", "{b}2", "{b}3", "{b}4")

	target := cluster.Servers()[1]
	move, err := cluster.BeginMove(slotOfB, target)
	require.NoError(t, err)
	require.NoError(t, move.MoveKeys("{b}3", "{b}missing"))
	_, err = move.MoveSome(1)
	require.NoError(t, err)
	if err := source.Client().Get(t.Context(), "{b}1").Err(); !redis.HasErrorPrefix(err, "ASK") {
		t.Errorf("for a key that has moved, the source answers %v", err)
	}
	requireSlotKeys(t, target, "{b}1", "{b}3") // Once the move is aborted, Redis 8.6 hides them.
	require.NoError(t, move.CallOff())
	if err := source.Client().Get(t.Context(), "{b}1").Err(); err != redis.Nil {
		t.Errorf("after the move was aborted, the source answers %v", err)
	}
	requireSlotKeys(t, source, "{b}2", "{b}4")

	require.NoError(t, source.Client().Set(t.Context(), "{b}1", "again", 0).Err())
	require.NoError(t, cluster.MoveSlot(slotOfB, target))
	if cluster.MasterOf(slotOfB) != target || cluster.MasterOf(slotOfB+1) != source {
		t.Error("MoveSlot must move its hash slot and leave the next slot on the source")
	}
	requireSlotKeys(t, source)
	if got := client.Get(t.Context(), "{b}1").Val(); got != "again" {
		t.Errorf("after the move, the key has the value %q", got)
	}
	if err := cluster.MoveSlot(slotOfB, target); err == nil {
		t.Error("a slot has moved to its own master")
	}
}

func TestClusterTapKillsAMasterBeforeItsReply(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	cluster := newReplicatedCluster(t, redlocktest.Tapped())
	master := cluster.MasterOf(slotOfB)
	master.Tap(func(c redlocktest.Command) redlocktest.Action {
		if c.Name() == "SET" && c.Point == redlocktest.BeforeReply {
			c.Node.Kill()
		}
		return redlocktest.Action{}
	})
	// The client learns the master's address from the cluster, which must therefore announce the proxy.
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	_ = cluster.Client().Set(ctx, "{b}1", 1, 0)
	if master.Running() {
		t.Fatal("the tap has not seen the command")
	}
	require.NoError(t, cluster.AwaitHealthy())
	require.NoError(t, master.Restart())
	require.NoError(t, cluster.AwaitHealthy())
}

func TestClusterRejectsBadArguments(t *testing.T) {
	for want, option := range map[string]redlocktest.Option{
		"invalid ClusterReplicas -1":    redlocktest.ClusterReplicas(-1),
		"at most 100 servers":           redlocktest.ClusterReplicas(40),
		"invalid ClusterNodeTimeout 0s": redlocktest.ClusterNodeTimeout(0),
		"must not set --cluster-port":   redlocktest.Args("--cluster-port", "1"),
		"Piped":                         redlocktest.Piped(),
		"ClockRate":                     redlocktest.ClockRate(0, 2),
	} {
		if _, err := redlocktest.StartCluster(3, option); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := redlocktest.Start(3, redlocktest.ClusterReplicas(1)); err == nil {
		t.Error("Start accepted a cluster option")
	}
}

func TestHealthyClusterHasEarlierWritesOnItsReplicas(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	cluster := redlocktest.NewCluster(t, 1, redlocktest.ClusterReplicas(1), redlocktest.Proxied())
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	master.Delay(500 * time.Millisecond) // The replica is a client of the proxy, and master.Client is not.
	require.NoError(t, master.Client().Set(t.Context(), "{b}1", 1, 0).Err())
	require.NoError(t, cluster.AwaitHealthy())
	requireSlotKeys(t, replica, "{b}1")
}
