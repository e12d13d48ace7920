package acceptance_test

// Nodes that are reached in another way than by the IPv4 address of one server.

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// reachedAt locks on three servers by other addresses than the test's own. Errors name them by these.
func (t *bed) reachedAt(scheme string, nodes []*server, addrs []string) {
	urls := []string{scheme + addrs[0], scheme + addrs[1], scheme + addrs[2]}
	l := t.bootstrap(t.lockerAt(urls, long))
	k := t.lock(l, "lock:a")
	t.all(nodes, "lock:a", k.Value())
	t.unlock(k)
	each(nodes[:2], (*server).Kill)
	_, err := l.TryLock(t.ctx(), "lock:a")
	t.fails(err, redlock.ErrNoQuorum)
	t.blames(err, addrs[:2]...)
	t.fails(errOf(redlock.Open([]string{urls[2], nodes[2].URL()}, redlock.WithoutRestartGuard(), unhurried)), redlock.ErrDuplicateNode)
}

func TestIPv6(t *testing.T) {
	if l, err := net.Listen("tcp", "[::1]:0"); err == nil {
		_ = l.Close()
	} else if !strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "ipv6") {
		t.Skipf("no IPv6 here: %v", err)
	}
	onServers(t, 3, func(t *bed) {
		var addrs []string
		for _, n := range t.Nodes() {
			t.do(n, "CONFIG", "SET", "bind", "127.0.0.1 ::1")
			addrs = append(addrs, strings.Replace(n.Addr(), "127.0.0.1", "[::1]", 1))
		}
		t.reachedAt("redis://", t.Nodes(), addrs)
	})
}

func TestUnixSocket(tt *testing.T) {
	tt.Parallel()
	t := &bed{T: tt}
	dir, err := os.MkdirTemp("", "redlock-") // t.TempDir may be too long for a socket
	t.ok(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var nodes []*server
	paths := []string{dir + "/0", dir + "/1", dir + "/2"}
	for _, path := range paths {
		nodes = append(nodes, servers(tt, 1, redlocktest.Args("--unixsocket", path)).Node(0))
	}
	t.reachedAt("unix://", nodes, paths)
}

// A Redis Cluster of three servers as one node beside two single ones: its vote counts for names of all
// its slots, and where the server of a slot is gone it is one node that does not vote.
func TestClusterAsANode(t *testing.T) {
	onServers(t, 3, func(t *bed) {
		var addrs []string
		for i, n := range t.Nodes() {
			t.do(n, "CLUSTER", "ADDSLOTSRANGE", i*5462, min((i+1)*5462-1, 16383))
			host, port, _ := strings.Cut(n.Addr(), ":")
			t.do(t.Node(0), "CLUSTER", "MEET", host, port)
			addrs = append(addrs, n.Addr())
		}
		for _, n := range t.Nodes() {
			t.eventually("all servers know all slots", func() bool {
				info := n.Client().ClusterInfo(t.ctx()).Val()
				return strings.Contains(info, "cluster_state:ok") && strings.Contains(info, "cluster_slots_ok:16384")
			})
		}
		t.fails(errOf(redlock.Open(t.URLs()[:1], unhurried)), redlock.ErrConfig, "Cluster", addrs[0])
		single, cluster := servers(t.T, 2), t.owned(redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}))
		t.fails(errOf(redlock.New(append(single.Clients(), cluster), unhurried)), redlock.ErrConfig) // with guard and tokens

		// The slots of a semaphore and its queue share a hash slot, and the names of a set must.
		alone := t.lockerOf([]redis.UniversalClient{cluster}, long, redlock.WithoutRestartGuard(), redlock.WithoutFencing())
		t.waitForAPermit(alone)
		t.fails(errOf(multilock.New(alone, "lock:foo", "lock:bar").Lock(t.ctx())), redlock.ErrNoQuorum, redlock.ErrConfig, "{tag}")
		set, err := multilock.New(alone, "lock:{x}foo", "lock:{x}bar").Lock(t.ctx())
		t.check(err == nil && len(t.Keys("lock:*")) == 2 && set.Unlock(t.ctx()) == nil, "a set of one slot: %v", err)
		t.nothingLeft()

		l := t.lockerOf(append(single.Clients(), cluster), long, redlock.WithoutRestartGuard(), redlock.WithoutFencing())
		single.Node(0).Kill() // so that its vote is needed
		for i, name := range []string{"lock:{b}", "lock:{c}", "lock:{a}"} {
			k := t.lock(l, name)
			t.all(t.Nodes()[i:i+1], name, k.Value())
			t.ok(k.Extend(t.ctx()))
			t.unlock(k)
		}
		t.Node(0).Kill()
		t.fails(errOf(l.TryLock(t.ctx(), "lock:{b}")), redlock.ErrNoQuorum, "node cluster "+strings.Join(addrs, ",")+": ")
		t.restart(single.Node(0))
		t.unlock(t.lock(l, "lock:{b}"))
	}, redlocktest.Args("--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"))
}

// trio is a master with two replicas under a Sentinel. That fails over only when it is told to, so that a master on a
// busy machine is not taken for dead.
type trio struct {
	*bed
	// sentinel is the address of the Sentinel.
	sentinel string
	operator *redis.SentinelClient
}

func newTrio(tt *testing.T) trio {
	t := servers(tt, 3, redlocktest.Args("--min-replicas-to-write", "1", "--min-replicas-max-lag", "1", "--repl-diskless-sync-delay", "0"))
	host, masterPort, _ := strings.Cut(t.Node(0).Addr(), ":")
	t.doAll(t.Nodes()[1:], "REPLICAOF", host, masterPort)
	t.eventually("both replicas keep up, so the master votes", func() bool { return t.says(t.Node(0), "min_slaves_good_slaves:2") })
	sentinel := sentineltest.Start(t, masterPort)
	operator := redis.NewSentinelClient(&redis.Options{Addr: sentinel})
	t.Cleanup(func() { _ = operator.Close() })
	t.eventually("Sentinel knows the replicas", func() bool {
		known := operator.Replicas(t.ctx(), sentineltest.MasterName).Val()
		return len(known) == 2 && known[0]["master-link-status"] == "ok" && known[1]["master-link-status"] == "ok"
	})
	return trio{bed: t, sentinel: sentinel, operator: operator}
}

func (t *bed) says(n *server, text string) bool {
	return strings.Contains(n.Client().Info(t.ctx(), "replication").Val(), text)
}

// client follows whatever Sentinel says is the master.
func (t trio) client() redis.UniversalClient {
	return t.owned(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: sentineltest.MasterName, SentinelAddrs: []string{t.sentinel}}))
}

// failOver kills the master, and returns the one that was promoted, when it takes writes.
func (t trio) failOver() (heir *server) {
	t.Node(0).Kill()
	t.eventually("Sentinel begins a failover", func() bool { return t.operator.Failover(t.ctx(), sentineltest.MasterName).Err() == nil })
	t.eventually("a replica is promoted, and followed by the other", func() bool {
		for _, heir = range t.Nodes()[1:] {
			if t.says(heir, "role:master") && t.says(heir, "min_slaves_good_slaves:1") {
				return true
			}
		}
		return false
	})
	t.eventually("Sentinel names the heir", func() bool {
		return strings.Join(t.operator.GetMasterAddrByName(t.ctx(), sentineltest.MasterName).Val(), ":") == heir.Addr()
	})
	return heir
}

// R9: a node may be whatever master Sentinel names. The one that it promotes may have never heard of what
// the old one granted last. So it does not vote until that has expired: for MaxTTL, and for as long as a
// replica may lag behind. Without the guard two hold the lock. A lock whose key it has, it extends.
func TestSentinelFailsOver(t *testing.T) {
	onServers(t, 2, func(t *bed) {
		f := newTrio(t.T)
		open := func(opt redlock.Option) *redlock.Locker {
			return t.lockerOf(append(t.Clients(), f.client()), long, opt, brisk, redlock.WithNodeNames("a", "b", "trio"))
		}
		l := t.bootstrap(open(nil))
		kept := t.lock(l, "lock:kept")
		t.all(append(f.Nodes(), t.Nodes()...), "lock:kept", kept.Value())
		t.Node(1).Cut() // so that the heir is needed
		forgotten := t.lock(l, "lock:a", redlock.Lease(long))
		outlastRequests()
		heir := f.failOver()
		t.do(heir, "DEL", "lock:a") // it never came as far as the replica

		short := t.left(heir, "lock:kept")
		t.ok(kept.Extend(t.ctx()))
		t.check(t.left(heir, "lock:kept") > short, "the heir's key was not extended")
		t.fails(errOf(l.TryLock(t.ctx(), "lock:b")), redlock.ErrNoQuorum, "node b: ", "node trio: in quarantine")
		t.unlock(kept)
		t.check(t.get(heir, "lock:kept") == "", "the heir still has the key")

		t.Node(1).Mend()
		t.check(!t.takesToo(open(nil), forgotten), "two holders")
		epoch := t.get(heir, keyspace.Epoch)
		t.check(strings.Contains(epoch, "|63500|"), "epoch %q: its quarantine is not the MaxTTL and the lag", epoch)
		t.lock(open(redlock.WithoutRestartGuard()), "lock:a")
		t.ok(forgotten.Err())
	}, redlocktest.Proxied())
}

// A Sentinel is no node, and its servers need no setting.
func TestSentinelWithDefaultSettings(tt *testing.T) {
	tt.Parallel()
	t := newTrio(tt)
	t.doAll(t.Nodes(), "CONFIG", "SET", "min-replicas-to-write", "0")
	t.unlock(t.try(t.bootstrap(t.lockerOf([]redis.UniversalClient{t.client()}, long)), "lock:a"))
	t.fails(errOf(redlock.Open([]string{"redis://" + t.sentinel}, unhurried)), redlock.ErrConfig, "the server is a Sentinel")
}

// Scripts cannot see the replicas there, so a master that is cut off must stop by itself.
func TestSentinelWithTheWitnessGuardNeedsABound(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		_, port, _ := strings.Cut(serviceproxy.Start(t.T, t.Node(0).Addr()).Addr(), ":")
		address := "redis+sentinel://" + sentineltest.Start(t, port) + "/" + sentineltest.MasterName + "?guard=witness"
		t.refusedAt(address, "min-replicas-to-write to 1 or more")
	}, redlocktest.Args(serviceproxy.ServerArgs()...))
}
