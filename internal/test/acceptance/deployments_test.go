package acceptance_test

// These tests cover nodes that are not addressed by the IPv4 address of a single server.

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// requireAddressesWork acquires a lock on three servers through alternative addresses. It then kills two servers, and
// checks that the error uses those addresses. Listing a server under both of its addresses must be rejected.
func (t *fixture) requireAddressesWork(scheme string, nodes []*server, addrs []string) {
	urls := []string{scheme + addrs[0], scheme + addrs[1], scheme + addrs[2]}
	locker := t.mustBootstrap(t.lockerFromURLs(urls, minuteTTL))
	lock := t.mustAcquire(locker, "lock:a")
	t.waitForValue(nodes, "lock:a", lock.Value())
	t.mustUnlock(lock)
	forEach(nodes[:2], (*server).Kill)
	_, err := locker.TryLock(t.ctx(), "lock:a")
	t.requireErrorMatches(err, redlock.ErrNoQuorum)
	t.assertFailedNodes(err, addrs[:2]...)
	t.requireErrorMatches(errOf(redlock.Open([]string{urls[2], nodes[2].URL()}, redlock.WithoutRestartGuard(), withLongNodeTimeout)),
		redlock.ErrDuplicateNode)
}

// Locks must work through this kind of address, and errors must show it. Listing the same server again under its IPv4
// address must fail.
func TestIPv6(t *testing.T) {
	if listener, err := net.Listen("tcp", "[::1]:0"); err == nil {
		_ = listener.Close()
	} else if !strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "ipv6") {
		t.Skipf("no IPv6 here: %v", err)
	}
	runOnServers(t, 3, func(t *fixture) {
		var addrs []string
		for _, n := range t.Nodes() {
			t.runCommand(n, "CONFIG", "SET", "bind", "127.0.0.1 ::1")
			addrs = append(addrs, strings.Replace(n.Addr(), "127.0.0.1", "[::1]", 1))
		}
		t.requireAddressesWork("redis://", t.Nodes(), addrs)
	})
}

// Locks must work through this kind of address, and errors must show it. Listing the same server again under its IPv4
// address must fail.
func TestUnixSocket(tt *testing.T) {
	tt.Parallel()
	t := &fixture{T: tt}
	dir := shortdir.New(t)
	var nodes []*server
	paths := []string{dir + "/0", dir + "/1", dir + "/2"}
	for _, path := range paths {
		nodes = append(nodes, startServers(tt, 1, redlocktest.Args("--unixsocket", path)).Node(0))
	}
	t.requireAddressesWork("unix://", nodes, paths)
}

// A Redis Cluster of three servers acts as one node, alongside two standalone nodes. It votes on names in all of its
// hash slots. If the server for a slot is down, that counts as one failed node.
func TestClusterAsANode(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		var addrs []string
		for i, n := range t.Nodes() {
			t.runCommand(n, "CLUSTER", "ADDSLOTSRANGE", i*5462, min((i+1)*5462-1, 16383))
			host, port, _ := strings.Cut(n.Addr(), ":")
			t.runCommand(t.Node(0), "CLUSTER", "MEET", host, port)
			addrs = append(addrs, n.Addr())
		}
		for _, n := range t.Nodes() {
			require.Eventually(t, hangTimeout, "all servers know all slots", func() bool {
				info := n.Client().ClusterInfo(t.ctx()).Val()
				return strings.Contains(info, "cluster_state:ok") && strings.Contains(info, "cluster_slots_ok:16384")
			})
		}
		t.requireErrorMatches(errOf(redlock.Open(t.URLs()[:1], withLongNodeTimeout)),
			redlock.ErrConfig, "Cluster", addrs[0])
		standalone := startServers(t.T, 2)
		cluster := t.closeOnCleanup(redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}))
		// A whole cluster is rejected while the restart guard and fencing tokens are enabled.
		t.requireErrorMatches(errOf(redlock.New(append(standalone.Clients(), cluster), withLongNodeTimeout)), redlock.ErrConfig)

		// The permits of a semaphore and its queue always share a hash slot. The names of a multi-lock need a common
		// hash tag.
		clusterOnly := t.lockerFromClients([]redis.UniversalClient{cluster}, minuteTTL, redlock.WithoutRestartGuard(),
			redlock.WithoutFencing())
		t.requireWaiterGetsReleasedPermit(clusterOnly)
		t.requireErrorMatches(errOf(multilock.New(clusterOnly, "lock:foo", "lock:bar").Lock(t.ctx())),
			redlock.ErrNoQuorum, redlock.ErrConfig, "{tag}")
		set, err := multilock.New(clusterOnly, "lock:{x}foo", "lock:{x}bar").Lock(t.ctx())
		t.assertTrue(err == nil && len(t.Keys("lock:*")) == 2 && set.Unlock(t.ctx()) == nil,
			"a multi-lock in one hash slot: %v", err)
		t.waitForNoLockKeys()

		locker := t.lockerFromClients(append(standalone.Clients(), cluster), minuteTTL, redlock.WithoutRestartGuard(),
			redlock.WithoutFencing())
		standalone.Node(0).Kill() // A quorum now needs the cluster's vote.
		for i, name := range []string{"lock:{b}", "lock:{c}", "lock:{a}"} {
			lock := t.mustAcquire(locker, name)
			t.waitForValue(t.Nodes()[i:i+1], name, lock.Value())
			require.NoError(t, lock.Extend(t.ctx()))
			t.mustUnlock(lock)
		}
		t.Node(0).Kill()
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:{b}")),
			redlock.ErrNoQuorum, "node cluster "+strings.Join(addrs, ",")+": ")
		t.restart(standalone.Node(0))
		t.mustUnlock(t.mustAcquire(locker, "lock:{b}"))
	}, redlocktest.Args("--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"))
}

// sentinelFixture is a master with two replicas and one Sentinel. The Sentinel fails over only on request, so that a
// slow master on a loaded machine is not considered down.
type sentinelFixture struct {
	*fixture
	// sentinel is the address of the Sentinel.
	sentinel string
	operator *redis.SentinelClient
}

func newSentinelFixture(tt *testing.T) sentinelFixture {
	t := startServers(tt, 3, redlocktest.Args("--min-replicas-to-write", "1", "--min-replicas-max-lag", "1", "--repl-diskless-sync-delay", "0"))
	host, masterPort, _ := strings.Cut(t.Node(0).Addr(), ":")
	t.runCommandOnAll(t.Nodes()[1:], "REPLICAOF", host, masterPort)
	require.Eventually(t, hangTimeout, "both replicas keep up, so the master votes", func() bool {
		return t.replicationInfoContains(t.Node(0), "min_slaves_good_slaves:2")
	})
	sentinel := sentineltest.Start(t, masterPort)
	operator := redis.NewSentinelClient(&redis.Options{Addr: sentinel})
	t.Cleanup(func() { _ = operator.Close() })
	require.Eventually(t, hangTimeout, "Sentinel knows the replicas", func() bool {
		known := operator.Replicas(t.ctx(), sentineltest.MasterName).Val()
		return len(known) == 2 && known[0]["master-link-status"] == "ok" && known[1]["master-link-status"] == "ok"
	})
	return sentinelFixture{fixture: t, sentinel: sentinel, operator: operator}
}

func (t *fixture) replicationInfoContains(n *server, text string) bool {
	return strings.Contains(n.Client().Info(t.ctx(), "replication").Val(), text)
}

// failoverClient returns a client that connects to the master that the Sentinel reports.
func (t sentinelFixture) failoverClient() redis.UniversalClient {
	return t.closeOnCleanup(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: sentineltest.MasterName, SentinelAddrs: []string{t.sentinel}}))
}

// failOver kills the master, and returns the promoted replica once it accepts writes.
func (t sentinelFixture) failOver() (promoted *server) {
	t.Node(0).Kill()
	require.Eventually(t, hangTimeout, "Sentinel begins a failover", func() bool {
		return t.operator.Failover(t.ctx(), sentineltest.MasterName).Err() == nil
	})
	require.Eventually(t, hangTimeout, "a replica is promoted, and followed by the other", func() bool {
		for _, promoted = range t.Nodes()[1:] {
			if t.replicationInfoContains(promoted, "role:master") && t.replicationInfoContains(promoted, "min_slaves_good_slaves:1") {
				return true
			}
		}
		return false
	})
	require.Eventually(t, hangTimeout, "Sentinel reports the new master", func() bool {
		return strings.Join(t.operator.GetMasterAddrByName(t.ctx(), sentineltest.MasterName).Val(), ":") == promoted.Addr()
	})
	return promoted
}

// A replica that Sentinel promotes may lack the latest grants of the old master. It therefore grants no locks for the
// MaxTTL plus the maximum replication lag (R9), but still extends the locks that it has. Without the restart guard, a
// lock gets two holders.
func TestSentinelFailsOver(t *testing.T) {
	runOnServers(t, 2, func(t *fixture) {
		f := newSentinelFixture(t.T)
		open := func(opt redlock.Option) *redlock.Locker {
			return t.lockerFromClients(append(t.Clients(), f.failoverClient()), minuteTTL, opt, withShortNodeTimeout,
				redlock.WithNodeNames("a", "b", "trio"))
		}
		locker := t.mustBootstrap(open(nil))
		kept := t.mustAcquire(locker, "lock:kept")
		t.waitForValue(append(f.Nodes(), t.Nodes()...), "lock:kept", kept.Value())
		t.Node(1).Cut() // A quorum now needs the node behind Sentinel.
		forgotten := t.mustAcquire(locker, "lock:a", redlock.Lease(minuteTTL))
		waitForRequestsToTimeOut()
		promoted := f.failOver()
		t.runCommand(promoted, "DEL", "lock:a") // Simulate a write that was not replicated.

		short := t.mustPTTL(promoted, "lock:kept")
		require.NoError(t, kept.Extend(t.ctx()))
		t.assertTrue(t.mustPTTL(promoted, "lock:kept") > short, "the key on the new master was not extended")
		t.requireErrorMatches(errOf(locker.TryLock(t.ctx(), "lock:b")),
			redlock.ErrNoQuorum, "node b: ", "node trio: in quarantine")
		t.mustUnlock(kept)
		t.assertTrue(t.mustGet(promoted, "lock:kept") == "", "the new master still has the key")

		t.Node(1).Mend()
		t.assertTrue(!t.canAcquireHeldLock(open(nil), forgotten), "two holders")
		epoch := t.mustGet(promoted, keyspace.Epoch)
		t.assertTrue(strings.Contains(epoch, "|63500|"), "epoch %q: want a quarantine of the MaxTTL plus the lag", epoch)
		t.mustAcquire(open(redlock.WithoutRestartGuard()), "lock:a")
		require.NoError(t, forgotten.Err())
	}, redlocktest.Proxied())
}

// Servers behind Sentinel need no special settings. The address of the Sentinel itself is rejected as a node.
func TestSentinelWithDefaultSettings(tt *testing.T) {
	tt.Parallel()
	t := newSentinelFixture(tt)
	t.runCommandOnAll(t.Nodes(), "CONFIG", "SET", "min-replicas-to-write", "0")
	t.mustUnlock(t.mustTryAcquire(t.mustBootstrap(t.lockerFromClients([]redis.UniversalClient{t.failoverClient()}, minuteTTL)), "lock:a"))
	t.requireErrorMatches(errOf(redlock.Open([]string{"redis://" + t.sentinel}, withLongNodeTimeout)),
		redlock.ErrConfig, "the server is a Sentinel")
}

// Without INFO, scripts cannot see the replicas, so a partitioned master must stop accepting writes by itself.
func TestSentinelWithTheWitnessGuardNeedsMinReplicas(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		_, port, _ := strings.Cut(serviceproxy.Start(t.T, t.Node(0).Addr()).Addr(), ":")
		address := "redis+sentinel://" + sentineltest.Start(t, port) + "/" + sentineltest.MasterName + "?guard=witness"
		t.assertAddressFails(address, "min-replicas-to-write to 1 or more")
	}, redlocktest.Args(serviceproxy.ServerArgs()...))
}
