package acceptance_test

// These tests use a healthy Redis Cluster as a fleet (R18). See clusterfaults_test.go for failures.

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// requireAllLockKindsWork creates two Lockers with open, and exercises exclusive and shared locks, multi-locks,
// semaphores, an election and a handoff. It releases all locks.
func (t *clusterFixture) requireAllLockKindsWork(open func(...redlock.Option) *redlock.Locker) {
	t.Helper()
	var handoffs atomic.Int32
	a := t.mustBootstrap(open())
	b := open(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Handed {
			handoffs.Add(1)
		}
	}))
	require.NoError(t, a.Ready(t.ctx()))
	for _, name := range []string{"orders/42", "{user}:7", "a}b{}"} {
		t.requireWriteReadAndResumeWork(a, b, name)
	}
	t.requireMultiLocksAndPermitsWork(a, b)

	term, err := leader.New(a, "office", "first").Campaign(t.ctx())
	require.NoError(t, err)
	state, err := b.Inspect(t.ctx(), "office")
	require.NoError(t, err)
	if !state.Held {
		t.Errorf("the leader's lock is not held: %+v", state)
	}
	require.NoError(t, term.Resign(t.ctx()))

	// On a loaded machine the waiter may acquire the lock without a handoff, so make several attempts.
	for tries := 0; handoffs.Load() == 0; tries++ {
		if tries == 10 {
			t.Fatal("no lock was handed off")
		}
		// Only a holder that has waited itself knows of the queue, so the lock goes from b to a and back.
		lock := t.mustAcquire(b, "turn")
		for _, next := range []*redlock.Locker{a, b} {
			held := lock
			time.AfterFunc(300*time.Millisecond, func() { _ = held.Unlock(context.Background()) })
			lock = t.mustAcquire(next, "turn")
		}
		t.mustUnlock(lock)
	}
}

func (t *clusterFixture) requireWriteReadAndResumeWork(a, b *redlock.Locker, name string) {
	t.Helper()
	writer := t.mustAcquire(a, name)
	t.requireErrorMatches(errOf(b.TryLock(t.ctx(), name)), redlock.ErrHeld)
	require.NoError(t, writer.Extend(t.ctx()))
	require.NoError(t, writer.Downgrade(t.ctx()))
	reader, err := b.RLock(t.ctx(), name)
	require.NoError(t, err)
	state, err := a.Inspect(t.ctx(), name)
	require.NoError(t, err)
	if !state.Held || len(state.Readers) != 2 {
		t.Errorf("%s has two readers, but Inspect shows %+v", name, state)
	}
	t.mustUnlock(writer)
	t.requireErrorMatches(errOf(a.TryLock(t.ctx(), name)), redlock.ErrHeld)
	t.mustUnlock(reader)

	first := t.mustAcquire(a, name)
	value, err := first.Detach()
	require.NoError(t, err)
	resumed, err := b.Resume(t.ctx(), name, value)
	require.NoError(t, err)
	if writer.Token() == 0 || first.Token() <= writer.Token() || resumed.Token() <= first.Token() {
		t.Errorf("tokens do not rise: %d, %d, %d", writer.Token(), first.Token(), resumed.Token())
	}
	t.mustUnlock(resumed)
}

func (t *clusterFixture) requireMultiLocksAndPermitsWork(a, b *redlock.Locker) {
	t.Helper()
	set, err := multilock.New(a, "x", "y", "{z}").Lock(t.ctx())
	require.NoError(t, err)
	t.requireErrorMatches(errOf(multilock.New(b, "w", "y").TryLock(t.ctx())), redlock.ErrHeld, `"y"`)
	permits, err := multilock.Permits(a.Semaphore("pool", 2), 2).Lock(t.ctx())
	require.NoError(t, err)
	t.requireErrorMatches(errOf(b.Semaphore("pool", 2).TryAcquire(t.ctx())), redlock.ErrHeld)

	list, err := b.List(t.ctx(), "")
	require.NoError(t, err)
	want := []string{"pool:{pool}:permit:0", "pool:{pool}:permit:1", "x", "y", "{z}"}
	if got := namesOf(list); !slices.Equal(got, want) {
		t.Errorf("List has %q, want %q", got, want)
	}
	require.NoError(t, set.Unlock(t.ctx()))

	time.AfterFunc(100*time.Millisecond, func() { _ = permits.Unlock(context.Background()) })
	permit, err := b.Semaphore("pool", 2).Acquire(t.ctx())
	require.NoError(t, err)
	t.mustUnlock(permit)
}

func namesOf(list []redlock.State) (names []string) {
	for _, state := range list {
		names = append(names, state.Name)
	}
	return names
}

// executedCommands returns the subset of commands that any server has executed.
func (t *clusterFixture) executedCommands(commands ...string) []string {
	var stats string
	for _, s := range t.servers {
		stats += s.Client().Info(t.ctx(), "commandstats").Val()
	}
	return slices.DeleteFunc(commands, func(name string) bool { return !strings.Contains(stats, "cmdstat_"+name+":") })
}

// On a Redis Cluster, each node of the quorum is a hash slot, called a voter. This cluster has three masters.
func TestClusterServesEveryKindOfLock(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	require.NoError(t, t.cluster.Client().Set(t.ctx(), "data of the program", 1, 0).Err())
	t.requireAllLockKindsWork(func(opts ...redlock.Option) *redlock.Locker {
		return t.openWithQuery("", minuteTTL, opts...)
	})
	if got := t.executedCommands("publish", "subscribe", "spublish", "ssubscribe"); !slices.Equal(got, []string{"spublish", "ssubscribe"}) {
		t.Errorf("got the commands %q, want only sharded pub/sub", got)
	}

	// A Locker created from a ClusterClient uses the same voters, one on each master.
	fromClient := t.mustOpen(redlock.NewCluster(t.cluster.Client(), redlock.ClusterOptions{}, testOptions(minuteTTL)...))
	t.mustAcquire(fromClient, "same")
	t.requireErrorMatches(errOf(t.openWithQuery("", minuteTTL).TryLock(t.ctx(), "same")), redlock.ErrHeld)
	for voter, master := range t.servers {
		want := []string{keyspace.SlotTag(voterSlots[voter]) + "same"}
		require.Eventually(t, clusterTimeout, "the lock is on each master", func() bool {
			return slices.Equal(t.keysContaining(master, "same"), want)
		})
	}

	// Each namespace is a separate fleet, even if it contains glob characters.
	t.requireAllLockKindsWork(func(opts ...redlock.Option) *redlock.Locker {
		return t.openWithQuery("&namespace=sh[o]p}:", minuteTTL, append(opts, redlock.WithKeyPrefix("lock:"))...)
	})
	// With five voters on three masters, voters that share a master still vote separately.
	five := t.mustBootstrap(t.openWithQuery("&namespace=five:&voters=5", minuteTTL))
	t.mustAcquire(five, "a")
	require.Eventually(t, clusterTimeout, "five voters have the lock", func() bool {
		state, err := five.Inspect(t.ctx(), "a")
		return err == nil && len(state.Nodes) == 5 && !slices.ContainsFunc(state.Nodes, func(n redlock.NodeState) bool {
			return n.Value == ""
		})
	})
}

func TestClusterWithoutShardedPubSub(tt *testing.T) {
	t := newClusterFixture(tt, 3, redlocktest.Args("--rename-command", "SPUBLISH", "", "--rename-command", "SSUBSCRIBE", ""))
	t.requireAllLockKindsWork(func(opts ...redlock.Option) *redlock.Locker {
		return t.openWithQuery("", minuteTTL, opts...)
	})
}

// The documented permissions for a cluster are sufficient, and errors explain what to do if one is missing.
func TestClusterWithLeastPrivilege(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	url := t.addDocumentedUser(nil)
	t.requireAllLockKindsWork(func(opts ...redlock.Option) *redlock.Locker {
		return t.lockerFromURLs([]string{url}, minuteTTL, append(opts, redlock.WithKeyPrefix("lock:"))...)
	})
	t.assertNoACLDenials()

	// Managed services forbid CONFIG. The option that the error suggests must work.
	t.runCommandOnCluster("ACL", "SETUSER", "locks", "-config")
	t.requireErrorMatches(errOf(redlock.Open([]string{url}, testOptions(minuteTTL)...)),
		redlock.ErrConfig, "?cluster_node_timeout=15s")
	t.mustAcquire(t.lockerFromURLs([]string{url + "&cluster_node_timeout=15s"}, minuteTTL), "lock:a")

	t.runCommandOnCluster("ACL", "SETUSER", "locks", "-cluster|slots")
	t.requireErrorMatches(errOf(t.lockerFromURLs([]string{url}, minuteTTL).Lock(t.ctx(), "lock:b")),
		redlock.ErrNoQuorum, "+cluster|slots")
	wrong := strings.Replace(url, "secret", "wrong", 1)
	t.requireErrorMatches(errOf(t.lockerFromURLs([]string{wrong}, minuteTTL).Lock(t.ctx(), "lock:b")),
		redlock.ErrNoQuorum, "check the username and password")

	// Credentials that the ClusterClient's NewClient function sets are used.
	t.runCommandOnCluster("ACL", "SETUSER", "locks", "+cluster|slots", "+config|get")
	t.runCommandOnCluster("ACL", "SETUSER", "default", "-eval", "-evalsha")
	options := t.cluster.Options()
	options.NewClient = func(o *redis.Options) *redis.Client {
		o.CredentialsProvider = func() (string, string) { return "locks", "secret" }
		return redis.NewClient(o)
	}
	client := redis.NewClusterClient(options)
	t.closeOnCleanup(client)
	t.mustAcquire(t.mustOpen(redlock.NewCluster(client, redlock.ClusterOptions{}, testOptions(minuteTTL)...)), "lock:c")
}

// Each misconfiguration is rejected with an error that says how to fix it.
func TestClusterConfigurationErrors(tt *testing.T) {
	t := newClusterFixture(tt, 3, redlocktest.ClusterReplicas(1))
	for _, s := range []*redlocktest.ClusterServer{t.servers[0], t.servers[3]} {
		t.requireErrorMatches(errOf(redlock.Open([]string{"redis://" + s.Addr()}, testOptions(minuteTTL)...)),
			redlock.ErrConfig, "use redis+cluster://")
	}
	standalone := startServers(tt, 1).Node(0)
	t.requireErrorMatches(errOf(redlock.Open([]string{"redis+cluster://" + standalone.Addr()}, testOptions(minuteTTL)...)),
		redlock.ErrConfig, "use a redis://")
	t.requireErrorMatches(t.openError("&namespace={shop}"), redlock.ErrConfig, "remove the braces")
	t.requireErrorMatches(errOf(redlock.Open([]string{t.cluster.URL(), "redis+cluster://" + t.servers[4].Addr()}, testOptions(minuteTTL)...)),
		redlock.ErrDuplicateNode, "?addr=")

	t.requireErrorMatches(t.openWithQuery("", 3*time.Second).Ready(t.ctx()), redlock.ErrNoQuorum, "quarantine")
	require.Eventually(t, clusterTimeout, "the quarantine has begun", func() bool {
		return len(t.keysContaining(t.servers[2], keyspace.Epoch)) == 1
	})
	t.requireErrorMatches(t.openWithQuery("", 3*time.Second).Bootstrap(t.ctx()), redlock.ErrConfig, "wait 3s")
	// Without a roll call, the quarantine is the TTL, one and a half times the cluster-node-timeout of 2 s, and 2 s.
	withoutRollCall := t.lockerWithMasters([3]*redlocktest.ClusterServer(t.servers), redlock.ClusterOptions{},
		3*time.Second)
	t.requireErrorMatches(withoutRollCall.Bootstrap(t.ctx()), redlock.ErrConfig, "wait 8s")
	t.requireErrorMatches(t.openError("&voters=5"), redlock.ErrConfig, "list 3 nodes, but this client lists 5", "?voters=")
}

// The default of three voters (hash slots that act as nodes) is rejected on a cluster with one master. The ?voters=1
// that the error suggests must work.
func TestClusterOfOneShard(tt *testing.T) {
	t := newClusterFixture(tt, 1)
	t.requireErrorMatches(t.openError(""), redlock.ErrConfig, "the cluster has 1", "?voters=1")
	t.requireAllLockKindsWork(func(opts ...redlock.Option) *redlock.Locker {
		return t.openWithQuery("&voters=1", minuteTTL, opts...)
	})
}

// The servers announce IP addresses. Their certificate is valid either for those addresses or only for the host name in
// the URL.
func TestClusterWithTLS(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	forAddress := t.newCertificate("server")
	forName := t.newCertificateFor("server", &x509.Certificate{DNSNames: []string{"localhost"}})
	var ports []string
	for _, s := range t.servers {
		port := t.freePort()
		t.runCommand(s.Node, "CONFIG", "SET", "tls-auth-clients", "no", "tls-cert-file", forAddress.cert,
			"tls-key-file", forAddress.key, "tls-port", port)
		t.runCommand(s.Node, "CONFIG", "SET", "cluster-announce-port", port)
		ports = append(ports, port)
	}
	require.Eventually(t, clusterTimeout, "the ports are announced", func() bool {
		listed := fmt.Sprint(t.servers[0].Client().ClusterSlots(t.ctx()).Val())
		return strings.Contains(listed, ports[1]) && strings.Contains(listed, ports[2])
	})
	t.requireAllLockKindsWork(func(opts ...redlock.Option) *redlock.Locker {
		return t.lockerFromURLs([]string{"rediss+cluster://127.0.0.1:" + ports[0] + "?cacert=" + forAddress.cert},
			minuteTTL, opts...)
	})

	// An application's NewClient function may add TLS to a copy of the options.
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(forAddress.Leaf)
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:" + ports[0]}, NewClient: func(o *redis.Options) *redis.Client {
		withTLS := *o
		withTLS.TLSConfig = config
		return redis.NewClient(&withTLS)
	}})
	t.closeOnCleanup(client)
	t.mustTryAcquire(t.mustOpen(redlock.NewCluster(client, redlock.ClusterOptions{}, testOptions(minuteTTL)...)),
		"by factory")

	t.runCommandOnCluster("CONFIG", "SET", "tls-cert-file", forName.cert, "tls-key-file", forName.key)
	t.mustAcquire(t.lockerFromURLs([]string{"rediss+cluster://localhost:" + ports[0] + "?family=4&cacert=" + forName.cert}, minuteTTL),
		"by name")
	byAddress := t.lockerFromURLs([]string{"rediss+cluster://127.0.0.1:" + ports[0] + "?cacert=" + forName.cert}, minuteTTL)
	t.requireErrorMatches(errOf(byAddress.Lock(t.ctx(), "by address")), redlock.ErrNoQuorum, "issued for a different host")

	// A roll call reaches members that announce a host name and have a certificate for that name only.
	t.runCommandOnCluster("CONFIG", "SET", "cluster-announce-hostname", "localhost", "cluster-preferred-endpoint-type",
		"hostname")
	for _, s := range t.servers {
		require.Eventually(t, clusterTimeout, "the names are announced", func() bool {
			return strings.Count(fmt.Sprint(s.Client().ClusterSlots(t.ctx()).Val()), "localhost:") == 3
		})
	}
	config = &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(forName.Leaf)
	byName := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"localhost:" + ports[0]}, TLSConfig: config})
	t.closeOnCleanup(byName)
	opts := testOptions(briefTTL, redlock.WithNamespace("new:"))
	t.mustAcquire(t.mustOpen(redlock.NewCluster(byName, endlessLagOptions, opts...)), "after a roll call")
}

// Two groups on six masters put one voter on each master. Clients with a different number of groups are rejected.
func TestClusterWithGroups(tt *testing.T) {
	t := newClusterFixture(tt, 6)
	g, err := groups.Open([]string{t.cluster.URL() + "&groups=2"}, testOptions(minuteTTL)...)
	require.NoError(t, err)
	defer g.Close()
	require.NoError(t, g.Bootstrap(t.ctx()))
	names := []string{"a", "b", "c", "d", "e", "f"}
	set, err := g.Set(names...).Lock(t.ctx())
	require.NoError(t, err)
	for _, master := range t.servers {
		t.assertTrue(len(t.keysContaining(master, keyspace.Epoch)) == 1,
			"%s has the voters %q", master.Addr(), t.keysContaining(master, keyspace.Epoch))
	}

	// Groups created from a ClusterClient use the same voters.
	same, err := groups.New(2, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.NewCluster(t.cluster.Client(), redlock.ClusterOptions{}, testOptions(minuteTTL, inGroup)...)
	})
	require.NoError(t, err)
	defer same.Close()
	list, err := same.List(t.ctx(), "")
	require.NoError(t, err)
	t.assertTrue(slices.Equal(namesOf(list), names), "List has %q", namesOf(list))

	t.requireErrorMatches(t.openError(""), redlock.ErrConfig, "use groups=2, but this client uses groups=1")
	t.requireErrorMatches(t.openError("&groups=2"), redlock.ErrConfig, "groups.Open")
	threeGroups := []string{t.cluster.URL() + "&groups=3"}
	t.requireErrorMatches(errOf(groups.Open(threeGroups, testOptions(minuteTTL)...)), redlock.ErrConfig,
		"use groups=2, but this client uses groups=3", "follow docs/operations.md#changing-nodes")

	// The documented procedure for changing the number of groups works.
	require.NoError(t, set.Unlock(t.ctx()))
	require.NoError(t, g.Close())
	require.NoError(t, same.Close())
	for _, master := range t.servers {
		t.runCommand(master.Node, "DEL", t.keysContaining(master, "}redlock:epoch")[0])
	}
	three, err := groups.Open(threeGroups, testOptions(2*time.Second)...)
	require.NoError(t, err)
	defer three.Close()
	require.Eventually(t, clusterTimeout, "all groups vote", func() bool { return three.Ready(t.ctx()) == nil })
}

// The witness guard works for a hash slot behind the proxy of a managed service that forbids INFO in scripts. It
// detects a restart or failover from the encoding of a key instead.
func TestClusterSlotWithTheWitnessGuard(tt *testing.T) {
	tt.Parallel()
	t := &clusterFixture{fixture: startServers(tt, 1, redlocktest.Args(serviceproxy.ServerArgs()...),
		redlocktest.Args("--cluster-enabled", "yes"))}
	t.runCommand(t.Node(0), "CLUSTER", "ADDSLOTSRANGE", 0, keyspace.HashSlotCount-1)
	require.Eventually(t, clusterTimeout, "the cluster is up", func() bool {
		return t.Node(0).Client().Exists(t.ctx(), "key").Err() == nil
	})
	url := "redis://" + serviceproxy.Start(t, t.Node(0).Addr()).Addr() + "?slot=7"
	t.requireErrorMatches(errOf(redlock.Open([]string{url}, testOptions(minuteTTL)...)),
		redlock.ErrConfig, "?guard=witness")
	t.mustAcquire(t.mustBootstrap(t.lockerFromURLs([]string{url + "&guard=witness"}, minuteTTL)), "name")
	t.assertTrue(t.mustGet(t.Node(0), keyspace.SlotTag(7)+keyspace.Witness) != "", "there is no witness")
}
