package acceptance_test

// A Redis Cluster whose masters fail, fail over and give hash slots away (R18).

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
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The Locker knows one seed, and that is the master which loses its voter.
func TestClusterVoterFollowsItsHashSlot(tt *testing.T) {
	tt.Parallel()
	const ttl = 4 * time.Second
	faults := map[string]func(t *clusterBed) (successor *redlocktest.ClusterServer){
		"killed": func(t *clusterBed) *redlocktest.ClusterServer {
			t.servers[0].Kill()
			return t.servers[3]
		},
		"planned failover": func(t *clusterBed) *redlocktest.ClusterServer {
			t.ok(t.servers[3].Failover())
			return t.servers[3]
		},
		"moved": func(t *clusterBed) *redlocktest.ClusterServer {
			t.ok(t.cluster.MoveSlot(voterSlots[0], t.servers[1]))
			return t.servers[1]
		},
	}
	for name, fault := range faults {
		tt.Run(name, func(tt *testing.T) {
			if name != "planned failover" {
				slowtest.SkipUnlessEnabled(tt)
			}
			t := newClusterBed(tt, 3, redlocktest.ClusterReplicas(1))
			l := t.bootstrap(t.lockerAt([]string{"redis+cluster://" + t.servers[0].Addr()}, ttl))
			held := t.lock(l, "held")
			t.await("all voters have the lock", func() bool { return len(t.keysOn(t.servers[0], "held")) == 1 })

			successor := fault(t)
			t.unlock(t.lock(l, "meanwhile"))
			t.awaitVote(successor, 0)
			t.ok(held.Err())

			// From now on each lock needs the vote of the successor.
			t.servers[5].Kill()
			t.servers[2].Kill()
			k := t.lock(l, "afterwards")
			t.check(k.Token() > held.Token(), "token %d after %d", k.Token(), held.Token())
		})
	}
}

// A master is cut off from its cluster and replaced, and goes on granting locks. One client reaches it and the second
// voter. Another reaches its successor and the third. Only the lag in the successor's quarantine keeps them apart, so
// no roll call may end it.
func TestClusterLagOutlastsADeposedMaster(tt *testing.T) {
	slowtest.SkipUnlessEnabled(tt)
	tt.Parallel()
	const ttl, clusterNodeTimeout = 2 * time.Second, 10 * time.Second
	openWithoutRollCall := func(t *clusterBed, claimed redlock.ClusterOptions) {
		t.partitioned([3]*redlocktest.ClusterServer{t.servers[3], t.servers[1], t.servers[2]}, claimed, ttl)
	}
	forgetOldMaster := func(t *clusterBed) {
		for _, s := range t.servers[1:] {
			t.await("the old master is forgotten", func() bool {
				_ = s.Client().ClusterForget(t.ctx(), t.servers[0].ID()) // Newer servers pass this on by themselves.
				return !strings.Contains(s.Client().ClusterNodes(t.ctx()).Val(), t.servers[0].ID()+" 127")
			})
		}
	}
	for _, c := range []struct {
		name string
		// open makes the Locker that starts the quarantine, and later lets the successor catch up.
		open       func(t *clusterBed)
		twoHolders bool
	}{
		{name: "with the lag", open: func(t *clusterBed) { openWithoutRollCall(t, redlock.ClusterOptions{}) }},
		{name: "without it", twoHolders: true, open: func(t *clusterBed) {
			openWithoutRollCall(t, redlock.ClusterOptions{ClusterNodeTimeout: time.Millisecond})
		}},
		{name: "a roll call reaches it", open: func(t *clusterBed) {
			t.reaching(slices.Concat(t.servers[1:], t.servers[:1]), redlock.ClusterOptions{}, ttl)
		}},
		{name: "a roll call misses it", open: func(t *clusterBed) { t.reaching(t.servers[1:], redlock.ClusterOptions{}, ttl) }},
		{name: "a roll call asks nobody", twoHolders: true, open: func(t *clusterBed) {
			openWithoutRollCall(t, redlock.ClusterOptions{})
			lag := servercheck.ClusterLag(clusterNodeTimeout)
			turn := t.sendRollCall(t.servers[3], wire.RollCall{Step: wire.RollCallBegin}, lag, ttl)
			t.sendRollCall(t.servers[3], wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine}, lag, ttl)
		}},
		{name: "it is forgotten", open: func(t *clusterBed) {
			forgetOldMaster(t)
			t.reaching(t.servers[1:], redlock.ClusterOptions{}, ttl)
		}},
		{name: "it is forgotten and not recorded", twoHolders: true, open: func(t *clusterBed) {
			forgetOldMaster(t)
			t.do(t.servers[3].Node, "DEL", keyspace.SlotTag(voterSlots[0])+keyspace.Owner)
			t.reaching(t.servers[1:], redlock.ClusterOptions{}, ttl)
		}},
	} {
		tt.Run(c.name, func(tt *testing.T) {
			t := newClusterBed(tt, 3, redlocktest.ClusterReplicas(1), redlocktest.ClusterNodeTimeout(clusterNodeTimeout))
			s := t.servers
			t.ok(t.bootstrap(t.open("", ttl)).Close())
			stale := t.partitioned([3]*redlocktest.ClusterServer{s[0], s[1], nil}, redlock.ClusterOptions{}, ttl)
			latest := t.keepLeasing(stale, ttl)
			t.ok(t.cluster.AwaitHealthy()) // The replica gets the owner record.

			t.ok(s[0].CutBus())
			t.ok(s[3].ForceFailover())
			c.open(t)
			t.awaitVote(s[3], 0)

			fresh := t.partitioned([3]*redlocktest.ClusterServer{s[3], nil, s[2]}, redlock.ClusterOptions{}, ttl)
			first := latest.Load()
			second := t.lock(fresh, first.Name())
			t.check((first.Err() == nil) == c.twoHolders, "two holders: %t, want %t", first.Err() == nil, c.twoHolders)
			t.check(c.twoHolders || second.Token() > first.Token(), "token %d after %d", second.Token(), first.Token())
		})
	}
}

// keepLeasing takes a lease on a new name again and again until the test ends, and returns the latest one.
func (t *clusterBed) keepLeasing(l *redlock.Locker, ttl time.Duration) *atomic.Pointer[redlock.Lock] {
	var latest atomic.Pointer[redlock.Lock]
	latest.Store(t.lock(l, "lease", redlock.Lease(ttl)))
	go func(ctx context.Context) {
		for i := 0; ctx.Err() == nil; i++ {
			if k, err := l.TryLock(ctx, fmt.Sprint("lease ", i), redlock.Lease(ttl)); err == nil {
				latest.Store(k)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}(t.Context())
	return &latest
}

// A master is frozen until its successor votes. It wakes cut off from its cluster, and believes that it is healthy.
// A client that claims a very long cluster-node-timeout needs a second opinion to refuse it. One that cannot ask for
// that accepts any master at connection, and shows what happens then.
func TestClusterConnectionRefusesAWokenMaster(tt *testing.T) {
	slowtest.SkipUnlessEnabled(tt)
	const ttl = 3 * time.Second
	t := newClusterBed(tt, 3, redlocktest.ClusterReplicas(1), redlocktest.ClusterNodeTimeout(5*time.Second))
	s := t.servers
	t.ok(t.bootstrap(t.open("", ttl)).Close())
	// A master with unanswered pings would wake knowing that it is cut off. So it freezes between two pings, and
	// before the cut.
	t.await("the master has just heard from the others", func() bool { return t.hasFreshPongsFromMasters(s[0]) })
	s[0].Pause()
	t.ok(s[0].CutBus())
	t.ok(s[3].ForceFailover())
	t.partitioned([3]*redlocktest.ClusterServer{s[3], s[1], s[2]}, redlock.ClusterOptions{}, ttl)
	t.awaitVote(s[3], 0)
	holder := t.lock(t.partitioned([3]*redlocktest.ClusterServer{s[3], nil, s[2]}, redlock.ClusterOptions{}, ttl), "name")

	s[0].Resume()
	staleMasters := [3]*redlocktest.ClusterServer{s[0], s[1], nil}
	checking := t.partitioned(staleMasters, redlock.ClusterOptions{}, ttl)
	t.fails(errOf(checking.TryLock(t.ctx(), "name")), redlock.ErrNoQuorum, "no recent contact with a majority")

	asking := t.reaching(s[:2], endlessLagOptions, ttl)
	t.check(errOf(asking.TryLock(t.ctx(), "name")) != nil, "two holders despite a second opinion")

	trusting := t.partitioned(staleMasters, endlessLagOptions, ttl)
	t.lock(trusting, "name")
	t.ok(holder.Err())
}

// hasFreshPongsFromMasters reports whether all other masters have answered the server's pings within 1.5 s. With a
// cluster-node-timeout of 5 s, the next regular ping follows 2.5 s after an answer.
func (t *clusterBed) hasFreshPongsFromMasters(server *redlocktest.ClusterServer) bool {
	nodes, err := server.Client().ClusterNodes(t.ctx()).Result()
	t.ok(err)
	for line := range strings.Lines(nodes) {
		fields := strings.Fields(line)
		flags, pingSent, pongReceived := fields[2], fields[4], fields[5]
		if flags != "master" {
			continue
		}
		pongMillis, err := strconv.ParseInt(pongReceived, 10, 64)
		t.ok(err)
		if pingSent != "0" || time.Since(time.UnixMilli(pongMillis)) > 1500*time.Millisecond {
			return false
		}
	}
	return true
}

// The key of a lock leaves its master, the epoch stays, and the move is called off. An idle client has seen the move.
func TestClusterMoveCalledOff(tt *testing.T) {
	const ttl = 4 * time.Second
	t := newClusterBed(tt, 3)
	s := t.servers
	t.ok(t.bootstrap(t.open("", ttl)).Close())
	first := t.lock(t.partitioned([3]*redlocktest.ClusterServer{s[0], s[1], nil}, redlock.ClusterOptions{}, ttl), "name", redlock.Lease(ttl))

	move, err := t.cluster.BeginMove(voterSlots[0], s[2])
	t.ok(err)
	t.ok(move.MoveKeys(t.keysOn(s[0], "name")...))
	epochKey := keyspace.SlotTag(voterSlots[0]) + keyspace.Epoch
	t.await("the epoch is void, and has kept its MaxTTL", func() bool {
		return strings.HasPrefix(t.get(s[0].Node, epochKey), strings.Repeat("0", 40)+"|4000|3|")
	})
	rival := t.partitioned([3]*redlocktest.ClusterServer{s[0], nil, s[2]}, redlock.ClusterOptions{}, ttl)
	t.fails(errOf(rival.TryLock(t.ctx(), "name")), redlock.ErrNoQuorum, "is being migrated")
	t.ok(move.CallOff())

	t.open("", ttl) // This Locker reaches enough voters to let the first catch up.
	second := t.lock(rival, "name")
	t.check(first.Err() != nil, "two holders")
	t.check(second.Token() > first.Token(), "token %d after %d", second.Token(), first.Token())
}

// Behind Sentinel a master loses its vote with any replica. In a cluster it does not.
func TestClusterMasterOutlastsAReplica(tt *testing.T) {
	t := newClusterBed(tt, 1, redlocktest.ClusterReplicas(2), redlocktest.Args("--min-replicas-to-write", "1"))
	l := t.open("&voters=1", long)
	t.await("the master takes writes", func() bool { return l.Bootstrap(t.ctx()) == nil })
	t.servers[1].Kill()
	t.await("the master has noticed", func() bool {
		return strings.Contains(t.servers[0].Client().Info(t.ctx(), "replication").Val(), "connected_slaves:1")
	})
	t.try(l, "name")
}

// A replica gets the messages of its master, which does not count the replica's subscribers. So the master would
// announce hand-overs there that it then does not make.
func TestClusterSubscriptionAtAReplicaEnds(tt *testing.T) {
	t := newClusterBed(tt, 1, redlocktest.ClusterReplicas(1))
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
	t.owned(client)
	waiter := t.closing(redlock.NewCluster(client, redlock.ClusterOptions{Voters: 1}, patient(long, nil)...))
	t.lock(t.bootstrap(t.open("&voters=1", long)), "name")
	go func() { _, _ = waiter.Lock(t.Context(), "name") }()
	t.await("the subscription is made anew", func() bool { return subscriptions.Load() >= 3 })
}

// The address of a master has been given to the master of another cluster, which holds locks too.
func TestClusterVoterRefusesAnotherCluster(tt *testing.T) {
	t := newClusterBed(tt, 3)
	other := redlocktest.NewCluster(tt, 3)
	t.bootstrap(t.lockerAt([]string{other.URL()}, long))
	t.bootstrap(t.open("", long))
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
	t.owned(client)
	misled := t.closing(redlock.NewCluster(client, redlock.ClusterOptions{}, patient(long, nil)...))
	t.fails(errOf(misled.TryLock(t.ctx(), "name")), redlock.ErrNoQuorum, "a server in a different cluster")
}

// Both clients were made before the first lock, when nothing could be compared. They share one voter.
func TestClusterStopsAClientWithOtherVoters(tt *testing.T) {
	const ttl = 2 * time.Second
	t := newClusterBed(tt, 3)
	five := t.open("&voters=5", ttl)
	t.lock(t.bootstrap(t.open("", ttl)), "name")
	t.fails(errOf(five.Lock(t.ctx(), "name")), redlock.ErrNoQuorum, redlock.ErrConfig, "list 3 nodes, but this client lists 5")
}

// A backup changes the master_replid of a master without replicas, which has forgotten nothing.
func TestClusterBackupCostsNoVote(tt *testing.T) {
	t := newClusterBed(tt, 3, redlocktest.Args("--repl-diskless-sync-delay", "0"))
	l := t.bootstrap(t.open("", long))
	for _, s := range t.servers {
		identity := func() string {
			return servercheck.InfoField(s.Client().Info(t.ctx(), "replication").Val(), "master_replid")
		}
		before := identity()
		conn, err := net.Dial("tcp", s.Addr())
		t.ok(err)
		t.ok(errOf(conn.Write([]byte("SYNC\r\n"))))
		t.await("the identity has changed", func() bool { return identity() != before })
		t.ok(conn.Close())
	}
	t.try(l, "name")
}

// Without the guard, the one endpoint of a single shard is an ordinary node. It leads to the replica for a moment.
func TestClusterEndpointAtAReplicaIsWaitedOut(tt *testing.T) {
	t := newClusterBed(tt, 1, redlocktest.ClusterReplicas(1))
	var behindEndpoint atomic.Int32
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, t.servers[behindEndpoint.Load()].Addr())
	}
	client := t.owned(redis.NewClient(&redis.Options{Addr: t.servers[0].Addr(), Dialer: dial}))
	l := t.lockerOf([]redis.UniversalClient{client}, long, redlock.WithoutRestartGuard(), redlock.WithoutFencing())
	t.unlock(t.lock(l, "name"))
	behindEndpoint.Store(1)
	t.do(t.servers[0].Node, "CLIENT", "KILL", "TYPE", "normal")
	time.AfterFunc(time.Second, func() { behindEndpoint.Store(0) })
	t.lock(l, "name")
}
