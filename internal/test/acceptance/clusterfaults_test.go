package acceptance_test

// These tests cover a Redis Cluster whose masters crash, fail over and migrate hash slots (R18). With three masters,
// servers[i+3] is the replica of servers[i]. clusterrollcall_test.go defines "lag" and "roll call".

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Voter 0 moves to another server and votes there, and a held lock survives. The Locker's only seed is the old master.
// A voter is a hash slot that acts as a node. Servers 0 to 2 are masters, and 3 to 5 their replicas.
func TestClusterVoterFollowsItsHashSlot(tt *testing.T) {
	tt.Parallel()
	const ttl = 4 * time.Second
	faults := map[string]func(t *clusterFixture) (successor *redlocktest.ClusterServer){
		"killed": func(t *clusterFixture) *redlocktest.ClusterServer {
			t.servers[0].Kill()
			return t.servers[3]
		},
		"planned failover": func(t *clusterFixture) *redlocktest.ClusterServer {
			require.NoError(t, t.servers[3].Failover())
			return t.servers[3]
		},
		"moved": func(t *clusterFixture) *redlocktest.ClusterServer {
			require.NoError(t, t.cluster.MoveSlot(voterSlots[0], t.servers[1]))
			return t.servers[1]
		},
	}
	for name, fault := range faults {
		tt.Run(name, func(tt *testing.T) {
			if name != "planned failover" {
				slowtest.SkipUnlessEnabled(tt)
			}
			t := newClusterFixture(tt, 3, redlocktest.ClusterReplicas(1))
			locker := t.mustBootstrap(t.lockerFromURLs([]string{"redis+cluster://" + t.servers[0].Addr()}, ttl))
			held := t.mustAcquire(locker, "held")
			require.Eventually(t, clusterTimeout, "all voters have the lock", func() bool {
				return len(t.keysContaining(t.servers[0], "held")) == 1
			})

			successor := fault(t)
			t.mustUnlock(t.mustAcquire(locker, "meanwhile"))
			t.waitForVoter(successor, 0)
			require.NoError(t, held.Err())

			// From now on each lock needs the vote of the successor.
			t.servers[5].Kill()
			t.servers[2].Kill()
			lock := t.mustAcquire(locker, "afterwards")
			t.assertTrue(lock.Token() > held.Token(), "token %d after %d", lock.Token(), held.Token())
		})
	}
}

// A master is partitioned from its cluster and replaced, but keeps granting locks. One client reaches that master and
// the second voter. Another reaches its successor and the third voter. Only the lag in the successor's quarantine
// prevents two holders, so no roll call may end it. The cases with twoHolders are negative controls that disable one
// safeguard.
//
// The lag is extra quarantine time during which a replaced master may still grant locks. A roll call ends the lag
// early, once all other cluster members confirm that they do not own the hash slot. Servers 0 to 2 are masters, and 3
// to 5 their replicas.
func TestClusterLagOutlastsADeposedMaster(tt *testing.T) {
	slowtest.SkipUnlessEnabled(tt)
	tt.Parallel()
	const ttl, clusterNodeTimeout = 2 * time.Second, 10 * time.Second
	openWithoutRollCall := func(t *clusterFixture, clusterOptions redlock.ClusterOptions) {
		t.lockerWithMasters([3]*redlocktest.ClusterServer{t.servers[3], t.servers[1], t.servers[2]}, clusterOptions, ttl)
	}
	forgetOldMaster := func(t *clusterFixture) {
		for _, s := range t.servers[1:] {
			require.Eventually(t, clusterTimeout, "the old master is forgotten", func() bool {
				// Newer servers propagate this command themselves.
				_ = s.Client().ClusterForget(t.ctx(), t.servers[0].ID())
				return !strings.Contains(s.Client().ClusterNodes(t.ctx()).Val(), t.servers[0].ID()+" 127")
			})
		}
	}
	for _, tc := range []struct {
		name string
		// open creates the Locker that starts the quarantine, and later lets the successor catch up.
		open       func(t *clusterFixture)
		twoHolders bool
	}{
		{name: "with the lag", open: func(t *clusterFixture) { openWithoutRollCall(t, redlock.ClusterOptions{}) }},
		{name: "without the lag", twoHolders: true, open: func(t *clusterFixture) {
			openWithoutRollCall(t, redlock.ClusterOptions{ClusterNodeTimeout: time.Millisecond})
		}},
		{name: "a roll call reaches the old master", open: func(t *clusterFixture) {
			t.lockerReachingOnly(slices.Concat(t.servers[1:], t.servers[:1]), redlock.ClusterOptions{}, ttl)
		}},
		{name: "a roll call cannot reach the old master", open: func(t *clusterFixture) {
			t.lockerReachingOnly(t.servers[1:], redlock.ClusterOptions{}, ttl)
		}},
		{name: "a roll call asks no member", twoHolders: true, open: func(t *clusterFixture) {
			openWithoutRollCall(t, redlock.ClusterOptions{})
			lag := servercheck.ClusterLag(clusterNodeTimeout)
			turn := t.sendRollCall(t.servers[3], wire.RollCall{Step: wire.RollCallBegin}, lag, ttl)
			t.sendRollCall(t.servers[3], wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine}, lag, ttl)
		}},
		{name: "the cluster forgets the old master", open: func(t *clusterFixture) {
			forgetOldMaster(t)
			t.lockerReachingOnly(t.servers[1:], redlock.ClusterOptions{}, ttl)
		}},
		{name: "the cluster forgets the old master and the owner record is deleted", twoHolders: true, open: func(t *clusterFixture) {
			forgetOldMaster(t)
			t.runCommand(t.servers[3].Node, "DEL", keyspace.SlotTag(voterSlots[0])+keyspace.Owner)
			t.lockerReachingOnly(t.servers[1:], redlock.ClusterOptions{}, ttl)
		}},
	} {
		tt.Run(tc.name, func(tt *testing.T) {
			t := newClusterFixture(tt, 3, redlocktest.ClusterReplicas(1),
				redlocktest.ClusterNodeTimeout(clusterNodeTimeout))
			s := t.servers
			require.NoError(t, t.mustBootstrap(t.openWithQuery("", ttl)).Close())
			stale := t.lockerWithMasters([3]*redlocktest.ClusterServer{s[0], s[1], nil}, redlock.ClusterOptions{}, ttl)
			latest := t.keepLeasing(stale, ttl)
			require.NoError(t, t.cluster.AwaitHealthy()) // The replica gets the owner record.

			require.NoError(t, s[0].CutBus())
			require.NoError(t, s[3].ForceFailover())
			tc.open(t)
			t.waitForVoter(s[3], 0)

			fresh := t.lockerWithMasters([3]*redlocktest.ClusterServer{s[3], nil, s[2]}, redlock.ClusterOptions{}, ttl)
			first := latest.Load()
			second := t.mustAcquire(fresh, first.Name())
			t.assertTrue((first.Err() == nil) == tc.twoHolders,
				"two holders: %t, want %t", first.Err() == nil, tc.twoHolders)
			t.assertTrue(tc.twoHolders || second.Token() > first.Token(),
				"token %d after %d", second.Token(), first.Token())
		})
	}
}

// keepLeasing acquires leases with new names until the test ends. The result always points to the latest lease.
func (t *clusterFixture) keepLeasing(locker *redlock.Locker, ttl time.Duration) *atomic.Pointer[redlock.Lock] {
	var latest atomic.Pointer[redlock.Lock]
	latest.Store(t.mustAcquire(locker, "lease", redlock.Lease(ttl)))
	go func(ctx context.Context) {
		for i := 0; ctx.Err() == nil; i++ {
			if lock, err := locker.TryLock(ctx, fmt.Sprint("lease ", i), redlock.Lease(ttl)); err == nil {
				latest.Store(lock)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}(t.Context())
	return &latest
}

// A master is frozen until its successor votes. It resumes partitioned from its cluster, and still considers itself
// healthy. A default client rejects it. A client with a very long cluster-node-timeout needs a second opinion, which is
// another master's confirmation of the slot's owner. The last client is a negative control: it cannot ask, so it
// accepts the stale master and becomes a second holder.
//
// Servers 0 to 2 are masters, and 3 to 5 their replicas. lockerWithMasters fixes the master of each of the three voting
// hash slots, where nil means unreachable.
func TestClusterConnectionRejectsAResumedStaleMaster(tt *testing.T) {
	slowtest.SkipUnlessEnabled(tt)
	const ttl = 3 * time.Second
	t := newClusterFixture(tt, 3, redlocktest.ClusterReplicas(1), redlocktest.ClusterNodeTimeout(5*time.Second))
	s := t.servers
	require.NoError(t, t.mustBootstrap(t.openWithQuery("", ttl)).Close())
	// Unanswered pings would tell the master that it is partitioned, so freeze it between two pings and before the
	// partition.
	require.Eventually(t, clusterTimeout, "the master has just heard from the others", func() bool {
		return t.hasFreshPongsFromMasters(s[0])
	})
	s[0].Pause()
	require.NoError(t, s[0].CutBus())
	require.NoError(t, s[3].ForceFailover())
	t.lockerWithMasters([3]*redlocktest.ClusterServer{s[3], s[1], s[2]}, redlock.ClusterOptions{}, ttl)
	t.waitForVoter(s[3], 0)
	holder := t.mustAcquire(t.lockerWithMasters([3]*redlocktest.ClusterServer{s[3], nil, s[2]}, redlock.ClusterOptions{}, ttl), "name")

	s[0].Resume()
	staleMasters := [3]*redlocktest.ClusterServer{s[0], s[1], nil}
	checking := t.lockerWithMasters(staleMasters, redlock.ClusterOptions{}, ttl)
	t.requireErrorMatches(errOf(checking.TryLock(t.ctx(), "name")),
		redlock.ErrNoQuorum, "no recent contact with a majority")

	asking := t.lockerReachingOnly(s[:2], endlessLagOptions, ttl)
	t.assertTrue(errOf(asking.TryLock(t.ctx(), "name")) != nil, "two holders despite a second opinion")

	trusting := t.lockerWithMasters(staleMasters, endlessLagOptions, ttl)
	t.mustAcquire(trusting, "name")
	require.NoError(t, holder.Err())
}

// hasFreshPongsFromMasters reports whether all other masters have answered the server's pings within 1.5 s. With a
// cluster-node-timeout of 5 s, the next regular ping follows 2.5 s after an answer.
func (t *clusterFixture) hasFreshPongsFromMasters(server *redlocktest.ClusterServer) bool {
	nodes, err := server.Client().ClusterNodes(t.ctx()).Result()
	require.NoError(t, err)
	for line := range strings.Lines(nodes) {
		fields := strings.Fields(line)
		flags, pingSent, pongReceived := fields[2], fields[4], fields[5]
		if flags != "master" {
			continue
		}
		pongMillis, err := strconv.ParseInt(pongReceived, 10, 64)
		require.NoError(t, err)
		if pingSent != "0" || time.Since(time.UnixMilli(pongMillis)) > 1500*time.Millisecond {
			return false
		}
	}
	return true
}

// A slot migration moves the key of a lock but not the epoch, and is then aborted. An idle client notices the migration
// and invalidates the epoch, so the lock is not granted again until it has expired.
//
// The epoch is the record that lets a node vote, and begins with "identity|MaxTTL in ms|node count|". lockerWithMasters
// fixes the master of each of the three voting hash slots, where nil means unreachable.
func TestClusterAbortedSlotMigration(tt *testing.T) {
	const ttl = 4 * time.Second
	t := newClusterFixture(tt, 3)
	s := t.servers
	require.NoError(t, t.mustBootstrap(t.openWithQuery("", ttl)).Close())
	first := t.mustAcquire(t.lockerWithMasters([3]*redlocktest.ClusterServer{s[0], s[1], nil}, redlock.ClusterOptions{}, ttl),
		"name", redlock.Lease(ttl))

	move, err := t.cluster.BeginMove(voterSlots[0], s[2])
	require.NoError(t, err)
	require.NoError(t, move.MoveKeys(t.keysContaining(s[0], "name")...))
	epochKey := keyspace.SlotTag(voterSlots[0]) + keyspace.Epoch
	require.Eventually(t, clusterTimeout, "the epoch is invalidated but keeps its MaxTTL", func() bool {
		return strings.HasPrefix(t.mustGet(s[0].Node, epochKey), strings.Repeat("0", 40)+"|4000|3|")
	})
	contender := t.lockerWithMasters([3]*redlocktest.ClusterServer{s[0], nil, s[2]}, redlock.ClusterOptions{}, ttl)
	t.requireErrorMatches(errOf(contender.TryLock(t.ctx(), "name")), redlock.ErrNoQuorum, "is being migrated")
	require.NoError(t, move.CallOff())

	t.openWithQuery("", ttl) // This Locker reaches enough voters to let the first catch up.
	second := t.mustAcquire(contender, "name")
	t.assertTrue(first.Err() != nil, "two holders")
	t.assertTrue(second.Token() > first.Token(), "token %d after %d", second.Token(), first.Token())
}

// Behind Sentinel, losing a replica can cost a master its vote. In a cluster it does not.
func TestClusterMasterKeepsVotingWhenAReplicaDies(tt *testing.T) {
	t := newClusterFixture(tt, 1, redlocktest.ClusterReplicas(2), redlocktest.Args("--min-replicas-to-write", "1"))
	locker := t.openWithQuery("&voters=1", minuteTTL)
	require.Eventually(t, clusterTimeout, "the master accepts writes", func() bool {
		return locker.Bootstrap(t.ctx()) == nil
	})
	t.servers[1].Kill()
	require.Eventually(t, clusterTimeout, "the master has noticed", func() bool {
		return strings.Contains(t.servers[0].Client().Info(t.ctx(), "replication").Val(), "connected_slaves:1")
	})
	t.mustTryAcquire(locker, "name")
}

// A replica receives the messages of its master, but the master does not count the replica's subscribers. They would be
// told of handoffs that the master then does not perform, so the Locker must drop such a subscription.
func TestClusterSubscriptionAtAReplicaEnds(tt *testing.T) {
	t := newClusterFixture(tt, 1, redlocktest.ClusterReplicas(1))
	var subscriptions atomic.Int32
	options := t.cluster.Options()
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if driver.IsForSubscription(ctx) {
			subscriptions.Add(1)
			addr = t.servers[1].Addr()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	client := redis.NewClusterClient(options)
	t.closeOnCleanup(client)
	waiter := t.mustOpen(redlock.NewCluster(client, redlock.ClusterOptions{Voters: 1}, testOptions(minuteTTL)...))
	t.mustAcquire(t.mustBootstrap(t.openWithQuery("&voters=1", minuteTTL)), "name")
	go func() { _, _ = waiter.Lock(t.Context(), "name") }()
	require.Eventually(t, clusterTimeout, "the Locker has resubscribed twice", func() bool {
		return subscriptions.Load() >= 3
	})
}

// The addresses of two masters now lead to another cluster that also holds locks. Its votes must not count.
func TestClusterVoterRefusesAnotherCluster(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	other := redlocktest.NewCluster(tt, 3)
	t.mustBootstrap(t.lockerFromURLs([]string{other.URL()}, minuteTTL))
	t.mustBootstrap(t.openWithQuery("", minuteTTL))
	options := t.cluster.Options()
	options.Addrs = []string{t.servers[2].Addr()}
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		for i := range 2 {
			if addr == t.servers[i].Addr() {
				addr = other.Servers()[i].Addr()
			}
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	client := redis.NewClusterClient(options)
	t.closeOnCleanup(client)
	misled := t.mustOpen(redlock.NewCluster(client, redlock.ClusterOptions{}, testOptions(minuteTTL)...))
	t.requireErrorMatches(errOf(misled.TryLock(t.ctx(), "name")), redlock.ErrNoQuorum, "a server in a different cluster")
}

// Two clients disagree on the number of voters. The first is created before the bootstrap, when its constructor has
// nothing to compare with. It detects the mismatch later, through the one voter that they share.
func TestClusterStopsAClientWithOtherVoters(tt *testing.T) {
	const ttl = 2 * time.Second
	t := newClusterFixture(tt, 3)
	five := t.openWithQuery("&voters=5", ttl)
	t.mustAcquire(t.mustBootstrap(t.openWithQuery("", ttl)), "name")
	t.requireErrorMatches(errOf(five.Lock(t.ctx(), "name")),
		redlock.ErrNoQuorum, redlock.ErrConfig, "list 3 nodes, but this client lists 5")
}

// A backup changes the master_replid of a master without replicas. No data is lost, so there must be no quarantine.
func TestClusterBackupCostsNoVote(tt *testing.T) {
	t := newClusterFixture(tt, 3, redlocktest.Args("--repl-diskless-sync-delay", "0"))
	locker := t.mustBootstrap(t.openWithQuery("", minuteTTL))
	for _, s := range t.servers {
		identity := func() string {
			return servercheck.InfoField(s.Client().Info(t.ctx(), "replication").Val(), "master_replid")
		}
		before := identity()
		conn, err := net.Dial("tcp", s.Addr())
		require.NoError(t, err)
		require.NoError(t, errOf(conn.Write([]byte("SYNC\r\n"))))
		require.Eventually(t, clusterTimeout, "the identity has changed", func() bool { return identity() != before })
		require.NoError(t, conn.Close())
	}
	t.mustTryAcquire(locker, "name")
}

// Without the restart guard, the endpoint of a single shard is an ordinary node. Lock keeps waiting while that endpoint
// briefly points to the replica.
func TestClusterEndpointAtAReplicaIsWaitedOut(tt *testing.T) {
	t := newClusterFixture(tt, 1, redlocktest.ClusterReplicas(1))
	var behindEndpoint atomic.Int32
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, t.servers[behindEndpoint.Load()].Addr())
	}
	client := t.closeOnCleanup(redis.NewClient(&redis.Options{Addr: t.servers[0].Addr(), Dialer: dial}))
	locker := t.lockerFromClients([]redis.UniversalClient{client}, minuteTTL, redlock.WithoutRestartGuard(),
		redlock.WithoutFencing())
	t.mustUnlock(t.mustAcquire(locker, "name"))
	behindEndpoint.Store(1)
	t.runCommand(t.servers[0].Node, "CLIENT", "KILL", "TYPE", "normal")
	time.AfterFunc(time.Second, func() { behindEndpoint.Store(0) })
	t.mustAcquire(locker, "name")
}
