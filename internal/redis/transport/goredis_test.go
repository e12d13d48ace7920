package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
)

// What a node may do with the program's client, and what not.

// The program's hooks (tracing, metrics) see each batch once, even if its reply is lost,
// and do not change the result. If they see it twice, go-redis now gives hooks to a clone
// made by WithTimeout.
func TestHooks(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		var early, late record[string]
		into := func(seen *record[string]) hook {
			return func(cmds []redis.Cmder) error {
				for _, cmd := range cmds {
					seen.add(cmd.Name())
				}
				seen.add("|")
				return nil
			}
		}
		s.program.AddHook(into(&early))
		s.of(s.program, "")
		s.program.AddHook(into(&late))
		s.do("acquire k mine -> granted")
		s.do("+ extend k mine")
		s.do("+ release k mine -> granted") // it brings its script at once
		s.do("inspect x -> refused")
		s.do("cut")
		s.do("acquire k mine -> unknown timeout")
		require.Equal(s.t, "batches", strings.Join(early.drain(), " "),
			"info info eval info info | eval evalsha | evalsha | eval | evalsha eval evalsha | eval eval eval | evalsha |")
		require.Equal(s.t, "commands that the later hook has seen", len(late.drain()), 0)
	})
}

// The node uses one connection, however many requests there are. The program's options stay
// as they are, and so does its pool: the node votes while all connections of that are taken.
func TestClientIsLeftAlone(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		s = s.another("", func(o *redis.Options) {
			o.ReadTimeout, o.WriteTimeout, o.MaxRetries, o.PoolSize = time.Minute, time.Hour, 5, 1
		})
		s.Close()
		before := fmt.Sprintf("%+v", *s.program.Options())
		s.of(s.program, "").do("acquire k mine -> granted")
		s.do("1000x & acquire k $new -> refused holder=mine")
		s.do("await")
		require.Equal(s.t, "one connection", eventually(func() bool { return s.wire.open.Load() == 1 }), true)
		s.do("3x check -> none")
		require.Equal(s.t, "one more for all checks", s.wire.open.Load() <= 2, true)
		require.Equal(s.t, "connections of the program", s.program.PoolStats().TotalConns, 0)
		for _, write := range s.wire.writes.drain() {
			require.Equal(s.t, "sends CLIENT SETINFO, which few users may", strings.Contains(strings.ToLower(write.data), "setinfo"), false)
		}
		taken := s.program.Conn()
		defer taken.Close()
		require.Equal(s.t, "ping", taken.Ping(s.t.Context()).Err(), nil)
		s.do("extend k mine -> granted")
		s.Close()
		s.of(s.program, "").do("acquire k2 mine -> granted")
		require.Equal(s.t, "stored", taken.Get(s.t.Context(), "k").Val(), "mine")
		require.Equal(s.t, "options", fmt.Sprintf("%+v", *s.program.Options()), before)
	})
}

// A program closes its clients before the Locker. The next lock reports that, and held
// locks can still be released.
func TestClosedClient(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		const refused = ` -> unknown config permanent unsent "the Redis client was closed"`
		s.do("acquire k mine -> granted")
		_ = s.program.Close()
		for _, request := range []string{"acquire k2 mine2", "resume k new old=mine", "acquireall a,b us", "extend k mine"} {
			s.do(request + refused)
		}
		s.do("release k mine -> granted")
		s.do("state -> up")
		s.of(s.program, "").do(`check -> config "the Redis client was closed"`)
		s.of(struct{ *redis.Client }{s.program}, "").do("acquire k mine" + refused)
	})
}

// Servers and firewalls close idle connections. If the next acquire noticed that, this
// vote would be lost on all nodes at the same time.
func TestIdleConnectionWasClosed(t *testing.T) {
	t.Parallel()
	s := process(t)
	for _, end := range []func(){
		func() { s.do("CLIENT KILL TYPE normal SKIPME yes") },
		func() { s.do("restart") },
		func() {
			s.do("CONFIG SET timeout 1")
			require.Equal(t, "the server closes it", eventually(func() bool { return s.info("clients", "connected_clients") == "1" }), true)
		},
	} {
		s.do("acquire $new mine -> granted")
		end()
		s.do("acquire $new mine -> granted")
	}
}

// The name of a node is its address. If its client has none, it has a number.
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
		r := New(goredis.New(c.client, 0, c.number), Options{Name: c.option})
		require.Equal(t, "name", r.Addr(), c.name)
		require.Equal(t, "is checked as one behind Sentinel", r.Target().Failover, userclient.Unwrap(c.client) == redis.UniversalClient(sentinel))
		r.Close()
	}
}

// provider is a stream of credentials for the user app, which never change.
type provider struct {
	password string
	// onUnsubscribe, if set, is called when the subscription ends.
	onUnsubscribe func()
}

func (p *provider) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	unsubscribe := func() error {
		if p.onUnsubscribe != nil {
			p.onUnsubscribe()
		}
		return nil
	}
	return auth.NewBasicCredentials("app", p.password), unsubscribe, nil
}
