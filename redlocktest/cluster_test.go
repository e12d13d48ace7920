package redlocktest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlocktest"
)

// The keys with the hash tag {b} lie in slotOfB, which belongs to the first of three masters.
const slotOfB = 3300

func newReplicatedCluster(t *testing.T, opts ...redlocktest.Option) *redlocktest.Cluster {
	t.Helper()
	opts = append(opts, redlocktest.ClusterReplicas(1), redlocktest.ClusterNodeTimeout(time.Second))
	return redlocktest.NewCluster(t, 3, opts...)
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func awaitCondition(t *testing.T, what string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// keysOfB returns the keys that a server has in slotOfB, whether or not it serves that slot.
func keysOfB(t *testing.T, server *redlocktest.ClusterServer) []string {
	t.Helper()
	keys, err := server.Client().ClusterGetKeysInSlot(t.Context(), slotOfB, 100).Result()
	succeed(t, err)
	slices.Sort(keys)
	return keys
}

func wantKeysOfB(t *testing.T, server *redlocktest.ClusterServer, want ...string) {
	t.Helper()
	if got := keysOfB(t, server); !slices.Equal(got, want) {
		t.Fatalf("%s has the keys %q, want %q", server.Addr(), got, want)
	}
}

func TestClusterIsReadyAtOnce(t *testing.T) {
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
			succeed(t, err)
			if seeds := slices.Compact(options.Addrs); !slices.Equal(seeds, cluster.Options().Addrs) {
				t.Errorf("the URL has the seeds %q", seeds)
			}
			succeed(t, cluster.Client().Set(t.Context(), "a", 1, 0).Err())
		})
	}
}

func TestClusterReplacesAMasterThatIsKilledOrPaused(t *testing.T) {
	t.Parallel()
	cluster := newReplicatedCluster(t)
	first := cluster.MasterOf(slotOfB)
	second := cluster.ReplicasOf(first)[0]

	first.Kill()
	succeed(t, cluster.AwaitHealthy())
	if cluster.MasterOf(slotOfB) != second {
		t.Fatal("the replica has not replaced the killed master")
	}
	succeed(t, second.Client().Set(t.Context(), "{b}1", 1, 0).Err())
	succeed(t, first.Restart())
	succeed(t, cluster.AwaitHealthy())
	wantKeysOfB(t, first, "{b}1")

	second.Pause()
	succeed(t, cluster.AwaitHealthy())
	if cluster.MasterOf(slotOfB) != first {
		t.Fatal("the replica has not replaced the paused master")
	}
	second.Resume()
	succeed(t, cluster.AwaitHealthy())
	if !slices.Contains(cluster.ReplicasOf(first), second) {
		t.Fatal("the resumed master has not become a replica")
	}
}

func TestClusterMasterThatIsCutOffLosesItsWrites(t *testing.T) {
	t.Parallel()
	// With this timeout, nothing happens unless the test asks for it.
	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(1), redlocktest.ClusterNodeTimeout(time.Minute))
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	succeed(t, master.CutBus())
	succeed(t, master.Client().Set(t.Context(), "{b}lost", 1, 0).Err())
	time.Sleep(1500 * time.Millisecond) // A replica connects again within a second.
	succeed(t, replica.ForceFailover())
	if cluster.MasterOf(slotOfB) != replica {
		t.Fatal("the replica has not taken over")
	}
	succeed(t, replica.Client().Set(t.Context(), "{b}kept", 1, 0).Err())
	succeed(t, master.Client().Set(t.Context(), "{b}lost too", 1, 0).Err())
	wantKeysOfB(t, replica, "{b}kept")
}

func TestClusterReplicaThatFellBehindTakesOver(t *testing.T) {
	t.Parallel()
	cluster := newReplicatedCluster(t)
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	succeed(t, replica.CutReplication())
	succeed(t, master.Client().Set(t.Context(), "{b}lost", 1, 0).Err())
	succeed(t, replica.ForceFailover())
	succeed(t, replica.MendReplication())
	succeed(t, replica.Client().Set(t.Context(), "{b}kept", 1, 0).Err())
	succeed(t, cluster.AwaitHealthy())
	wantKeysOfB(t, master, "{b}kept")

	succeed(t, master.Failover())
	succeed(t, cluster.AwaitHealthy())
	if info := replica.Client().Info(t.Context(), "replication").Val(); !strings.Contains(info, "master_link_status:up") {
		t.Errorf("after MendReplication, the server reports %s", info)
	}
}

func TestClusterHealsAfterACut(t *testing.T) {
	t.Parallel()
	cluster := newReplicatedCluster(t)
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	master.Pause()
	succeed(t, master.CutBus())
	succeed(t, cluster.AwaitHealthy())
	master.Resume()
	awaitCondition(t, "the master refuses writes", func() bool {
		return redis.HasErrorPrefix(master.Client().Set(t.Context(), "{b}lost", 1, 0).Err(), "CLUSTERDOWN")
	})
	succeed(t, replica.Client().Set(t.Context(), "{b}kept", 1, 0).Err())
	succeed(t, master.MendBus())
	succeed(t, cluster.AwaitHealthy())
	wantKeysOfB(t, master, "{b}kept")

	// The former master is a replica now, and a cut ends its replication too.
	succeed(t, master.CutBus())
	succeed(t, replica.Client().Set(t.Context(), "{b}late", 1, 0).Err())
	time.Sleep(1500 * time.Millisecond)
	wantKeysOfB(t, master, "{b}kept")
	if err := master.ForceFailover(); err == nil {
		t.Error("a replica that is cut off has taken over")
	}
}

func TestClusterFailsOverAndMovesSlotsWithAPasswordAndWithoutConfig(t *testing.T) {
	t.Parallel()
	cluster := newReplicatedCluster(t, redlocktest.Args("--requirepass", "secret", "--rename-command", "CONFIG", ""))
	client := cluster.Client()
	succeed(t, client.MSet(t.Context(), "{b}1", 1, "{b}2", 2, "{b}3", 3, "{b}4", 4).Err())
	first := cluster.MasterOf(slotOfB)
	if err := first.Failover(); err == nil {
		t.Error("a master has failed over to itself")
	}
	source := cluster.ReplicasOf(first)[0]
	succeed(t, source.Failover())
	succeed(t, cluster.AwaitHealthy())
	wantKeysOfB(t, source, "{b}1", "{b}2", "{b}3", "{b}4")

	target := cluster.Servers()[1]
	move, err := cluster.BeginMove(slotOfB, target)
	succeed(t, err)
	succeed(t, move.MoveKeys("{b}3", "{b}missing"))
	_, err = move.MoveSome(1)
	succeed(t, err)
	if err := source.Client().Get(t.Context(), "{b}1").Err(); !redis.HasErrorPrefix(err, "ASK") {
		t.Errorf("for a key that has moved, the source answers %v", err)
	}
	wantKeysOfB(t, target, "{b}1", "{b}3") // Once the move is called off, Redis 8.6 hides them.
	succeed(t, move.CallOff())
	if err := source.Client().Get(t.Context(), "{b}1").Err(); err != redis.Nil {
		t.Errorf("after the move was called off, the source answers %v", err)
	}
	wantKeysOfB(t, source, "{b}2", "{b}4")

	succeed(t, source.Client().Set(t.Context(), "{b}1", "again", 0).Err())
	succeed(t, cluster.MoveSlot(slotOfB, target))
	if cluster.MasterOf(slotOfB) != target || cluster.MasterOf(slotOfB+1) != source {
		t.Error("not exactly the one slot has moved")
	}
	wantKeysOfB(t, source)
	if got := client.Get(t.Context(), "{b}1").Val(); got != "again" {
		t.Errorf("after the move, the key has the value %q", got)
	}
	if err := cluster.MoveSlot(slotOfB, target); err == nil {
		t.Error("a slot has moved to its own master")
	}
}

func TestClusterTapKillsAMasterBeforeItsReply(t *testing.T) {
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
	succeed(t, cluster.AwaitHealthy())
	succeed(t, master.Restart())
	succeed(t, cluster.AwaitHealthy())
}

func TestClusterRejectsBadArguments(t *testing.T) {
	for want, option := range map[string]redlocktest.Option{
		"invalid ClusterReplicas -1":    redlocktest.ClusterReplicas(-1),
		"at most 100 servers":           redlocktest.ClusterReplicas(40),
		"invalid ClusterNodeTimeout 0s": redlocktest.ClusterNodeTimeout(0),
		"must not set --cluster-port":   redlocktest.Args("--cluster-port", "1"),
		"Piped":                         redlocktest.Piped(),
		"Faketime":                      redlocktest.Faketime(),
	} {
		if _, err := redlocktest.StartCluster(3, option); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := redlocktest.Start(3, redlocktest.ClusterReplicas(1)); err == nil {
		t.Error("a fleet has taken an option of a cluster")
	}
}

func TestHealthyClusterHasEarlierWritesOnItsReplicas(t *testing.T) {
	t.Parallel()
	cluster := redlocktest.NewCluster(t, 1, redlocktest.ClusterReplicas(1), redlocktest.Proxied())
	master := cluster.MasterOf(slotOfB)
	replica := cluster.ReplicasOf(master)[0]

	master.Delay(500 * time.Millisecond) // The replica is a client of the proxy, and master.Client is not.
	succeed(t, master.Client().Set(t.Context(), "{b}1", 1, 0).Err())
	succeed(t, cluster.AwaitHealthy())
	wantKeysOfB(t, replica, "{b}1")
}
