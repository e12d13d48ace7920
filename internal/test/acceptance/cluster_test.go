package acceptance_test

// A healthy Redis Cluster as a fleet (R18). clusterfaults_test.go breaks it.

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
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// takeEveryKind uses all kinds of locks with two Lockers that open makes, and leaves nothing held.
func (t *clusterBed) takeEveryKind(open func(...redlock.Option) *redlock.Locker) {
	t.Helper()
	var handOvers atomic.Int32
	a := t.bootstrap(open())
	b := open(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Handed {
			handOvers.Add(1)
		}
	}))
	t.ok(a.Ready(t.ctx()))
	for _, name := range []string{"orders/42", "{user}:7", "a}b{}"} {
		t.writeReadAndResume(a, b, name)
	}
	t.takeSetsAndPermits(a, b)

	term, err := leader.New(a, "office", "first").Campaign(t.ctx())
	t.ok(err)
	state, err := b.Inspect(t.ctx(), "office")
	t.ok(err)
	if !state.Held {
		t.Errorf("the office is vacant: %+v", state)
	}
	t.ok(term.Resign(t.ctx()))

	// A busy machine may turn a hand-over into an ordinary round, so there are several tries.
	for tries := 0; handOvers.Load() == 0; tries++ {
		if tries == 10 {
			t.Fatal("no lock was handed over")
		}
		k := t.lock(a, "turn")
		time.AfterFunc(300*time.Millisecond, func() { _ = k.Unlock(context.Background()) })
		t.unlock(t.lock(b, "turn"))
	}
}

func (t *clusterBed) writeReadAndResume(a, b *redlock.Locker, name string) {
	t.Helper()
	writer := t.lock(a, name)
	t.fails(errOf(b.TryLock(t.ctx(), name)), redlock.ErrHeld)
	t.ok(writer.Extend(t.ctx()))
	t.ok(writer.Downgrade(t.ctx()))
	reader, err := b.RLock(t.ctx(), name)
	t.ok(err)
	state, err := a.Inspect(t.ctx(), name)
	t.ok(err)
	if !state.Held || len(state.Readers) != 2 {
		t.Errorf("%s has two readers, but Inspect shows %+v", name, state)
	}
	t.unlock(writer)
	t.fails(errOf(a.TryLock(t.ctx(), name)), redlock.ErrHeld)
	t.unlock(reader)

	first := t.lock(a, name)
	value, err := first.Detach()
	t.ok(err)
	resumed, err := b.Resume(t.ctx(), name, value)
	t.ok(err)
	if writer.Token() == 0 || first.Token() <= writer.Token() || resumed.Token() <= first.Token() {
		t.Errorf("tokens do not rise: %d, %d, %d", writer.Token(), first.Token(), resumed.Token())
	}
	t.unlock(resumed)
}

func (t *clusterBed) takeSetsAndPermits(a, b *redlock.Locker) {
	t.Helper()
	set, err := multilock.New(a, "x", "y", "{z}").Lock(t.ctx())
	t.ok(err)
	t.fails(errOf(multilock.New(b, "w", "y").TryLock(t.ctx())), redlock.ErrHeld, `"y"`)
	permits, err := multilock.Permits(a.Semaphore("pool", 2), 2).Lock(t.ctx())
	t.ok(err)
	t.fails(errOf(b.Semaphore("pool", 2).TryAcquire(t.ctx())), redlock.ErrHeld)

	list, err := b.List(t.ctx(), "")
	t.ok(err)
	want := []string{"pool:{pool}:permit:0", "pool:{pool}:permit:1", "x", "y", "{z}"}
	if got := namesOf(list); !slices.Equal(got, want) {
		t.Errorf("List has %q, want %q", got, want)
	}
	t.ok(set.Unlock(t.ctx()))

	time.AfterFunc(100*time.Millisecond, func() { _ = permits.Unlock(context.Background()) })
	permit, err := b.Semaphore("pool", 2).Acquire(t.ctx())
	t.ok(err)
	t.unlock(permit)
}

func namesOf(list []redlock.State) (names []string) {
	for _, state := range list {
		names = append(names, state.Name)
	}
	return names
}

// executed returns those of the commands that any server has executed.
func (t *clusterBed) executed(commands ...string) []string {
	var stats string
	for _, s := range t.servers {
		stats += s.Client().Info(t.ctx(), "commandstats").Val()
	}
	return slices.DeleteFunc(commands, func(name string) bool { return !strings.Contains(stats, "cmdstat_"+name+":") })
}

func TestClusterServesEveryKindOfLock(tt *testing.T) {
	t := newClusterBed(tt, 3)
	t.ok(t.cluster.Client().Set(t.ctx(), "data of the program", 1, 0).Err())
	t.takeEveryKind(func(opts ...redlock.Option) *redlock.Locker { return t.open("", long, opts...) })
	if got := t.executed("publish", "subscribe", "spublish", "ssubscribe"); !slices.Equal(got, []string{"spublish", "ssubscribe"}) {
		t.Errorf("messages went by %q", got)
	}

	// A ClusterClient leads to the same nodes, one on each master.
	fromClient := t.closing(redlock.NewCluster(t.cluster.Client(), redlock.ClusterOptions{}, patient(long, nil)...))
	t.lock(fromClient, "same")
	t.fails(errOf(t.open("", long).TryLock(t.ctx(), "same")), redlock.ErrHeld)
	for voter, master := range t.servers {
		want := []string{keyspace.SlotTag(voterSlots[voter]) + "same"}
		t.await("the lock is on each master", func() bool { return slices.Equal(t.keysOn(master, "same"), want) })
	}

	// Each namespace is a fleet of its own, even if it has characters of a pattern.
	t.takeEveryKind(func(opts ...redlock.Option) *redlock.Locker {
		return t.open("&namespace=sh[o]p}:", long, append(opts, redlock.WithKeyPrefix("lock:"))...)
	})
	// Five voters on three masters share two of them, and still have a vote each.
	five := t.bootstrap(t.open("&namespace=five:&voters=5", long))
	t.lock(five, "a")
	t.await("five voters have the lock", func() bool {
		state, err := five.Inspect(t.ctx(), "a")
		return err == nil && len(state.Nodes) == 5 && !slices.ContainsFunc(state.Nodes, func(n redlock.NodeState) bool { return n.Value == "" })
	})
}

func TestClusterWithoutShardedPubSub(tt *testing.T) {
	t := newClusterBed(tt, 3, redlocktest.Args("--rename-command", "SPUBLISH", "", "--rename-command", "SSUBSCRIBE", ""))
	t.takeEveryKind(func(opts ...redlock.Option) *redlock.Locker { return t.open("", long, opts...) })
}

// The user has exactly the rights that the docs give for a cluster.
func TestClusterWithTheLeastRights(tt *testing.T) {
	t := newClusterBed(tt, 3)
	url := t.addDocumentedUser(nil)
	t.takeEveryKind(func(opts ...redlock.Option) *redlock.Locker {
		return t.lockerAt([]string{url}, long, append(opts, redlock.WithKeyPrefix("lock:"))...)
	})
	t.wantNoDenials()

	// Services forbid CONFIG. The advice for that works.
	t.doOnAll("ACL", "SETUSER", "locks", "-config")
	t.fails(errOf(redlock.Open([]string{url}, patient(long, nil)...)), redlock.ErrConfig, "?cluster_node_timeout=15s")
	t.lock(t.lockerAt([]string{url + "&cluster_node_timeout=15s"}, long), "lock:a")

	t.doOnAll("ACL", "SETUSER", "locks", "-cluster|slots")
	t.fails(errOf(t.lockerAt([]string{url}, long).Lock(t.ctx(), "lock:b")), redlock.ErrNoQuorum, "+cluster|slots")
	wrong := strings.Replace(url, "secret", "wrong", 1)
	t.fails(errOf(t.lockerAt([]string{wrong}, long).Lock(t.ctx(), "lock:b")), redlock.ErrNoQuorum, "check the username and password")

	// The login and the hooks of a ClusterClient's own factory apply.
	t.doOnAll("ACL", "SETUSER", "locks", "+cluster|slots", "+config|get")
	t.doOnAll("ACL", "SETUSER", "default", "-eval", "-evalsha")
	options := t.cluster.Options()
	options.NewClient = func(o *redis.Options) *redis.Client {
		o.CredentialsProvider = func() (string, string) { return "locks", "secret" }
		return redis.NewClient(o)
	}
	client := redis.NewClusterClient(options)
	t.owned(client)
	t.lock(t.closing(redlock.NewCluster(client, redlock.ClusterOptions{}, patient(long, nil)...)), "lock:c")
}

func TestClusterRefusals(tt *testing.T) {
	t := newClusterBed(tt, 3, redlocktest.ClusterReplicas(1))
	for _, s := range []*redlocktest.ClusterServer{t.servers[0], t.servers[3]} {
		t.fails(errOf(redlock.Open([]string{"redis://" + s.Addr()}, patient(long, nil)...)), redlock.ErrConfig, "use redis+cluster://")
	}
	standalone := servers(tt, 1).Node(0)
	t.fails(errOf(redlock.Open([]string{"redis+cluster://" + standalone.Addr()}, patient(long, nil)...)), redlock.ErrConfig, "use a redis://")
	t.fails(t.refusal("&namespace={shop}"), redlock.ErrConfig, "remove the braces")
	t.fails(errOf(redlock.Open([]string{t.cluster.URL(), "redis+cluster://" + t.servers[4].Addr()}, patient(long, nil)...)), redlock.ErrDuplicateNode, "?addr=")

	t.fails(t.open("", 3*time.Second).Ready(t.ctx()), redlock.ErrNoQuorum, "quarantine")
	t.await("the quarantine has begun", func() bool { return len(t.keysOn(t.servers[2], keyspace.Epoch)) == 1 })
	t.fails(t.open("", 3*time.Second).Bootstrap(t.ctx()), redlock.ErrConfig, "wait 3s")
	// Without a roll call, the quarantine is the TTL, one and a half times the cluster-node-timeout of 2 s, and 2 s.
	withoutRollCall := t.partitioned([3]*redlocktest.ClusterServer(t.servers), redlock.ClusterOptions{}, 3*time.Second)
	t.fails(withoutRollCall.Bootstrap(t.ctx()), redlock.ErrConfig, "wait 8s")
	t.fails(t.refusal("&voters=5"), redlock.ErrConfig, "list 3 nodes, but this client lists 5", "?voters=")
}

func TestClusterOfOneShard(tt *testing.T) {
	t := newClusterBed(tt, 1)
	t.fails(t.refusal(""), redlock.ErrConfig, "the cluster has 1", "?voters=1")
	t.takeEveryKind(func(opts ...redlock.Option) *redlock.Locker { return t.open("&voters=1", long, opts...) })
}

// The servers announce IP addresses. Their certificate is for those, or only for the name in the URL.
func TestClusterWithTLS(tt *testing.T) {
	t := newClusterBed(tt, 3)
	forAddress := t.certificate("server")
	forName := t.certificateFor("server", &x509.Certificate{DNSNames: []string{"localhost"}})
	var ports []string
	for _, s := range t.servers {
		port := t.freePort()
		t.do(s.Node, "CONFIG", "SET", "tls-auth-clients", "no", "tls-cert-file", forAddress.cert, "tls-key-file", forAddress.key, "tls-port", port)
		t.do(s.Node, "CONFIG", "SET", "cluster-announce-port", port)
		ports = append(ports, port)
	}
	t.await("the ports are announced", func() bool {
		listed := fmt.Sprint(t.servers[0].Client().ClusterSlots(t.ctx()).Val())
		return strings.Contains(listed, ports[1]) && strings.Contains(listed, ports[2])
	})
	t.takeEveryKind(func(opts ...redlock.Option) *redlock.Locker {
		return t.lockerAt([]string{"rediss+cluster://127.0.0.1:" + ports[0] + "?cacert=" + forAddress.cert}, long, opts...)
	})

	// A program's factory may add TLS to a copy of the options.
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(forAddress.Leaf)
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:" + ports[0]}, NewClient: func(o *redis.Options) *redis.Client {
		withTLS := *o
		withTLS.TLSConfig = config
		return redis.NewClient(&withTLS)
	}})
	t.owned(client)
	t.try(t.closing(redlock.NewCluster(client, redlock.ClusterOptions{}, patient(long, nil)...)), "by factory")

	t.doOnAll("CONFIG", "SET", "tls-cert-file", forName.cert, "tls-key-file", forName.key)
	t.lock(t.lockerAt([]string{"rediss+cluster://localhost:" + ports[0] + "?family=4&cacert=" + forName.cert}, long), "by name")
	byAddress := t.lockerAt([]string{"rediss+cluster://127.0.0.1:" + ports[0] + "?cacert=" + forName.cert}, long)
	t.fails(errOf(byAddress.Lock(t.ctx(), "by address")), redlock.ErrNoQuorum, "issued for a different host")

	// The roll call reaches members that announce a host name, for which alone their certificate is.
	t.doOnAll("CONFIG", "SET", "cluster-announce-hostname", "localhost", "cluster-preferred-endpoint-type", "hostname")
	for _, s := range t.servers {
		t.await("the names are announced", func() bool {
			return strings.Count(fmt.Sprint(s.Client().ClusterSlots(t.ctx()).Val()), "localhost:") == 3
		})
	}
	config = &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(forName.Leaf)
	byName := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"localhost:" + ports[0]}, TLSConfig: config})
	t.owned(byName)
	opts := patient(briefTTL, []redlock.Option{redlock.WithNamespace("new:")})
	t.lock(t.closing(redlock.NewCluster(byName, endlessLagOptions, opts...)), "after a roll call")
}

func TestClusterWithGroups(tt *testing.T) {
	t := newClusterBed(tt, 6)
	g, err := groups.Open([]string{t.cluster.URL() + "&groups=2"}, patient(long, nil)...)
	t.ok(err)
	defer g.Close()
	t.ok(g.Bootstrap(t.ctx()))
	names := []string{"a", "b", "c", "d", "e", "f"}
	_, err = g.Set(names...).Lock(t.ctx())
	t.ok(err)
	for _, master := range t.servers {
		t.check(len(t.keysOn(master, keyspace.Epoch)) == 1, "%s has the voters %q", master.Addr(), t.keysOn(master, keyspace.Epoch))
	}

	// Groups that are made of a ClusterClient have the same nodes.
	same, err := groups.New(2, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.NewCluster(t.cluster.Client(), redlock.ClusterOptions{}, patient(long, []redlock.Option{inGroup})...)
	})
	t.ok(err)
	defer same.Close()
	list, err := same.List(t.ctx(), "")
	t.ok(err)
	t.check(slices.Equal(namesOf(list), names), "List has %q", namesOf(list))

	t.fails(t.refusal(""), redlock.ErrConfig, "use groups=2, but this client uses groups=1")
	t.fails(t.refusal("&groups=2"), redlock.ErrConfig, "groups.Open")
	threeGroups := []string{t.cluster.URL() + "&groups=3"}
	t.fails(errOf(groups.Open(threeGroups, patient(long, nil)...)), redlock.ErrConfig,
		"use groups=2, but this client uses groups=3", "follow docs/operations.md#changing-nodes")

	// The advice works.
	t.ok(g.Close())
	t.ok(same.Close())
	for _, master := range t.servers {
		t.do(master.Node, "DEL", t.keysOn(master, "}redlock:epoch")[0])
	}
	three, err := groups.Open(threeGroups, patient(2*time.Second, nil)...)
	t.ok(err)
	defer three.Close()
	t.await("all groups vote", func() bool { return three.Ready(t.ctx()) == nil })
}

// A hash slot behind a proxy, on a service whose scripts may not call INFO.
func TestClusterSlotWithTheWitnessGuard(tt *testing.T) {
	tt.Parallel()
	t := &clusterBed{bed: servers(tt, 1, redlocktest.Args(serviceproxy.ServerArgs()...), redlocktest.Args("--cluster-enabled", "yes"))}
	t.do(t.Node(0), "CLUSTER", "ADDSLOTSRANGE", 0, keyspace.HashSlotCount-1)
	t.await("the cluster is up", func() bool { return t.Node(0).Client().Exists(t.ctx(), "key").Err() == nil })
	url := "redis://" + serviceproxy.Start(t, t.Node(0).Addr()).Addr() + "?slot=7"
	t.fails(errOf(redlock.Open([]string{url}, patient(long, nil)...)), redlock.ErrConfig, "?guard=witness")
	t.lock(t.bootstrap(t.lockerAt([]string{url + "&guard=witness"}, long)), "name")
	t.check(t.get(t.Node(0), keyspace.SlotTag(7)+keyspace.Witness) != "", "there is no witness")
}
