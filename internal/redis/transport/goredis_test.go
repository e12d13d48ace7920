package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover how a node uses the application's go-redis client.

// The application's hooks (tracing, metrics) see each batch once, even if its reply is lost, and do not change the
// result. Hooks added after the node was created see nothing. A "|" marks the end of a batch.
//
// If batches appear twice, go-redis has started to copy hooks to the clone that WithTimeout returns.
func TestHooks(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		var early, late recorder[string]
		recordInto := func(seen *recorder[string]) pipelineHook {
			return func(cmds []redis.Cmder) error {
				for _, cmd := range cmds {
					seen.add(cmd.Name())
				}
				seen.add("|")
				return nil
			}
		}
		f.appClient.AddHook(recordInto(&early))
		f.replaceNode(f.appClient, "")
		f.appClient.AddHook(recordInto(&late))
		f.run("acquire k mine -> granted")
		f.run("+ extend k mine")
		f.run("+ release k mine -> granted") // The first release is sent with its script source.
		f.run("inspect x -> refused")
		f.run("cut")
		f.run("acquire k mine -> unknown timeout")
		require.Equal(f.t, "batches", strings.Join(early.drain(), " "),
			"info info eval info info | eval evalsha | evalsha | eval | evalsha eval evalsha | eval eval eval | evalsha |")
		require.Equal(f.t, "commands that the later hook has seen", len(late.drain()), 0)
	})
}

// The node uses one connection of its own, however many requests there are. It changes neither the options nor the pool
// of the application's client, and works while that pool is exhausted.
func TestApplicationClientIsNotModified(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		f = f.newNode("", func(o *redis.Options) {
			o.ReadTimeout, o.WriteTimeout, o.MaxRetries, o.PoolSize = time.Minute, time.Hour, 5, 1
		})
		f.Close()
		before := fmt.Sprintf("%+v", *f.appClient.Options())
		f.replaceNode(f.appClient, "").run("acquire k mine -> granted")
		f.run("1000x & acquire k $new -> refused holder=mine")
		f.run("await")
		require.Eventually(f.t, hangTimeout, "only one connection is open", func() bool { return f.network.openConns.Load() == 1 })
		f.run("3x check -> none")
		require.Equal(f.t, "all checks share one additional connection", f.network.openConns.Load() <= 2, true)
		require.Equal(f.t, "connections of the application", f.appClient.PoolStats().TotalConns, 0)
		for _, write := range f.network.writes.drain() {
			require.Equal(f.t, "sends CLIENT SETINFO, which few ACLs allow", strings.Contains(strings.ToLower(write.data), "setinfo"), false)
		}
		taken := f.appClient.Conn()
		defer taken.Close()
		require.NoError(f.t, taken.Ping(f.t.Context()).Err())
		f.run("extend k mine -> granted")
		f.Close()
		f.replaceNode(f.appClient, "").run("acquire k2 mine -> granted")
		require.Equal(f.t, "stored", taken.Get(f.t.Context(), "k").Val(), "mine")
		require.Equal(f.t, "options", fmt.Sprintf("%+v", *f.appClient.Options()), before)
	})
}

// If an application closes its clients before the Locker, new locks and extensions fail with a clear error, but held
// locks can still be released.
func TestClosedClient(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		const refused = ` -> unknown config permanent unsent "the Redis client was closed"`
		f.run("acquire k mine -> granted")
		_ = f.appClient.Close()
		for _, request := range []string{"acquire k2 mine2", "resume k new old=mine", "acquireall a,b us", "extend k mine"} {
			f.run(request + refused)
		}
		f.run("release k mine -> granted")
		f.run("state -> up")
		f.replaceNode(f.appClient, "").run(`check -> config "the Redis client was closed"`)
		f.replaceNode(struct{ *redis.Client }{f.appClient}, "").run("acquire k mine" + refused)
	})
}

// Servers and firewalls close idle connections. That must not fail the next acquire, because it would fail on all nodes
// at the same time.
func TestIdleConnectionWasClosed(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	for _, closeConn := range []func(){
		func() { f.run("CLIENT KILL TYPE normal SKIPME yes") },
		func() { f.run("restart") },
		func() {
			f.run("CONFIG SET timeout 1")
			require.Eventually(t, hangTimeout, "the server closes the idle connection", func() bool { return f.infoField("clients", "connected_clients") == "1" })
		},
	} {
		f.run("acquire $new mine -> granted")
		closeConn()
		f.run("acquire $new mine -> granted")
	}
}

// A node is named after nodeapi.Options.Name or its address. If the client has no address, the name is the kind of client and
// the node's number.
func TestName(t *testing.T) {
	t.Parallel()
	single := redis.NewClient(&redis.Options{Addr: "a:1"})
	sentinel := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"s:1"}})
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"c:1", "c:2"}})
	for _, c := range []struct {
		client redis.UniversalClient
		number int
		option string
		name   string
	}{
		{single, 2, "", "a:1"},
		{single, 2, "eu-west", "eu-west"},
		{sentinel, 0, "", "sentinel"},
		{sentinel, 2, "", "sentinel#2"},
		{sentinel, 2, "eu-west", "eu-west"},
		{cluster, 2, "", "cluster c:1,c:2"},
		{struct{ *redis.Client }{single}, 2, "", "struct { *redis.Client }#2"},
		{struct{ redis.UniversalClient }{sentinel}, 0, "", "struct { redis.UniversalClient }"},
		{&struct{ *redis.Client }{sentinel}, 0, "", "*struct { *redis.Client }"},
	} {
		defer c.client.Close()
		node := New(goredis.New(c.client, 0, c.number), nodeapi.Options{Name: c.option})
		require.Equal(t, "name", node.Addr(), c.name)
		require.Equal(t, "Failover", node.target.Failover, userclient.Unwrap(c.client) == redis.UniversalClient(sentinel))
		node.Close()
	}
}

// credentialsProvider is a streaming provider of fixed credentials for the user "app".
type credentialsProvider struct {
	password string
	// onUnsubscribe, if set, is called when the subscription ends.
	onUnsubscribe func()
}

func (p *credentialsProvider) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	unsubscribe := func() error {
		if p.onUnsubscribe != nil {
			p.onUnsubscribe()
		}
		return nil
	}
	return auth.NewBasicCredentials("app", p.password), unsubscribe, nil
}
