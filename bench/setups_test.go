package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlocktest"
)

// setUp is a deployment on which redsync works.
type setUp struct {
	// client is what a program that uses redsync has there.
	client redis.UniversalClient
	// url is the same for redlock.Open. It is empty if no URL can say that.
	url string
	// placement says which keys are on one server.
	placement keyspace.Placement
	// refusal is the remedy that the error of New or Lock must name with default options, or empty if those work.
	refusal string
	// deniesLibraryKeys says that the user has no right to the keys that readers and semaphores need.
	deniesLibraryKeys bool
	// churn, if set, makes the server evict keys.
	churn func()
}

// setUps start each deployment for one test.
var setUps = map[string]func(*testing.T) setUp{
	"allkeys-lru":             evictingCache("allkeys-lru"),
	"allkeys-random":          evictingCache("allkeys-random"),
	"volatile-lru":            evictingCache("volatile-lru"),
	"volatile-ttl":            evictingCache("volatile-ttl"),
	"miniredis":               startMiniredis,
	"Redis 6.0":               oldRedis("6"),
	"Redis 5":                 oldRedis("5"),
	"no dangerous commands":   userWithRights("~*", "&*"),
	"only the names of locks": userWithRights("~"+namePrefix+"*", "resetchannels"),
	"Sentinel":                startSentinelWithoutReplica,
	"Sentinel with routing":   startSentinelWithRouting,
	"cluster":                 startCluster,
	"Ring":                    startRing,
	"twemproxy":               startTwemproxy,
	"serverless":              startServerless,
}

// namePrefix begins the name of every lock in these set-ups.
const namePrefix = "app."

func startServers(t *testing.T, count int, args ...string) []*redlocktest.Node {
	redlocktest.RequireServer(t)
	return redlocktest.New(t, count, redlocktest.Processes(), redlocktest.Args(args...)).Nodes()
}

func plainSetUp(addr string) setUp {
	return setUp{client: redis.NewClient(&redis.Options{Addr: addr}), url: "redis://" + addr}
}

// evictingCache is full, and evicts keys at each churn. In between it has some room, so that no lock is evicted by chance.
func evictingCache(policy string) func(*testing.T) setUp {
	return func(t *testing.T) setUp {
		server := startServers(t, 1, "--maxmemory", "16mb", "--maxmemory-policy", policy)[0]
		s := plainSetUp(server.Addr())
		s.refusal = "noeviction"
		ctx := t.Context()
		page := strings.Repeat("x", 1<<19)
		pages := 0
		evictions := func() string { return s.client.InfoMap(ctx, "stats").Item("Stats", "evicted_keys") }
		s.churn = func() {
			for before := evictions(); evictions() == before; pages++ {
				s.client.Set(ctx, "page/"+strconv.Itoa(pages), page, time.Hour)
			}
			s.client.Del(ctx, must(s.client.Keys(ctx, "page/*").Result())[:8]...)
		}
		return s
	}
}

func startMiniredis(t *testing.T) setUp {
	return plainSetUp(miniredis.RunT(t).Addr())
}

// oldRedis runs the program that REDLOCK_TEST_REDIS5 or REDLOCK_TEST_REDIS6 names. Debian has no Redis 5 any more. Without
// it, Redis 6.0 stands in, without the commands that it has added for logging in.
func oldRedis(version string) func(*testing.T) setUp {
	return func(t *testing.T) setUp {
		addr := reserveAddr(t)
		_, port, _ := net.SplitHostPort(addr)
		args := []string{"--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", t.TempDir()}
		program := os.Getenv("REDLOCK_TEST_REDIS" + version)
		if program == "" {
			t.Log("Redis 6.0 without HELLO and ACL stands in for Redis 5")
			program = os.Getenv("REDLOCK_TEST_REDIS6")
			args = append(args, "--rename-command", "HELLO", "", "--rename-command", "ACL", "")
		}
		if program == "" {
			skipUnlessRequired(t, "redis6", "REDLOCK_TEST_REDIS6 does not name a redis-server of version 6.0")
		}
		startProgram(t, addr, program, args...)
		s := plainSetUp(addr)
		s.refusal = "Redis 7"
		return s
	}
}

func userWithRights(keys, channels string) func(*testing.T) setUp {
	return func(t *testing.T) setUp {
		server := startServers(t, 1)[0]
		must(server.Client().Do(t.Context(), "acl", "setuser", "app", "on", ">secret", keys, channels, "+@all", "-@dangerous").Result())
		return setUp{
			client:  redis.NewClient(&redis.Options{Addr: server.Addr(), Username: "app", Password: "secret"}),
			url:     "redis://app:secret@" + server.Addr(),
			refusal: "+info",

			deniesLibraryKeys: keys != "~*",
		}
	}
}

func startSentinel(t *testing.T) *redis.FailoverOptions {
	_, port, _ := net.SplitHostPort(startServers(t, 1)[0].Addr())
	return &redis.FailoverOptions{MasterName: sentineltest.MasterName, SentinelAddrs: []string{sentineltest.Start(t, port)}}
}

func startSentinelWithoutReplica(t *testing.T) setUp {
	options := startSentinel(t)
	return setUp{
		client:  redis.NewFailoverClient(options),
		url:     "redis+sentinel://" + options.SentinelAddrs[0] + "/" + options.MasterName,
		refusal: "start a replica",
	}
}

func startSentinelWithRouting(t *testing.T) setUp {
	options := startSentinel(t)
	options.RouteRandomly = true
	return setUp{client: redis.NewFailoverClusterClient(options), placement: keyspace.ByHashTag, refusal: "NewUniversal"}
}

func startCluster(t *testing.T) setUp {
	redlocktest.RequireServer(t)
	cluster := redlocktest.NewCluster(t, 3)
	return setUp{
		client:    redis.NewClusterClient(cluster.Options()),
		url:       "redis+cluster://" + cluster.Servers()[0].Addr(),
		placement: keyspace.ByHashTag,
		refusal:   "not mutually exclusive",
	}
}

func startRing(t *testing.T) setUp {
	shards := make(map[string]string)
	for i, server := range startServers(t, 3) {
		shards[strconv.Itoa(i)] = server.Addr()
	}
	return setUp{client: redis.NewRing(&redis.RingOptions{Addrs: shards}), placement: keyspace.ByHashTag, refusal: "one client per master"}
}

// startTwemproxy spreads keys over three servers, without regard to hash tags.
func startTwemproxy(t *testing.T) setUp {
	program, err := exec.LookPath("nutcracker")
	if err != nil {
		skipUnlessRequired(t, "twemproxy", "no nutcracker on PATH (install it with: apt install nutcracker)")
	}
	addr := reserveAddr(t)
	config := "locks:\n  listen: " + addr + "\n  redis: true\n  redis_auth: secret\n  hash: murmur\n  servers:\n"
	for i, server := range startServers(t, 3, "--requirepass", "secret") {
		config += fmt.Sprintf("    - %s:1 shard%d\n", server.Addr(), i)
	}
	configFile := filepath.Join(t.TempDir(), "nutcracker.yml")
	if err := os.WriteFile(configFile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	_, statsPort, _ := net.SplitHostPort(reserveAddr(t))
	startProgram(t, addr, program, "--conf-file", configFile, "--stats-addr", "127.0.0.1", "--stats-port", statsPort)
	client := redis.NewClient(&redis.Options{Addr: addr, Password: "secret", Protocol: 2, DisableIdentity: true})
	goredis.OmitHelloOn(client) // Without such a hook, go-redis cannot use twemproxy at all.
	return setUp{client: client, url: "redis://:secret@" + addr, placement: keyspace.ByProxy, refusal: "connect directly to the masters behind it"}
}

func startServerless(t *testing.T) setUp {
	redlocktest.RequireServer(t)
	server := redlocktest.NewCluster(t, 1).Servers()[0]
	s := plainSetUp(serviceproxy.StartServerless(t, server.Addr()).Addr())
	s.placement = keyspace.ByHashTag
	s.refusal = "not serverless"
	return s
}

func reserveAddr(t *testing.T) string {
	addr, reservation, err := ports.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reservation.Close() })
	return addr
}

// startProgram runs a server until the test ends, and returns when it listens on addr.
func startProgram(t *testing.T, addr, program string, args ...string) {
	server := exec.Command(program, args...)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	for deadline := time.Now().Add(hangTimeout); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if conn, err := net.Dial("tcp", addr); err == nil {
			_ = conn.Close()
			return
		}
	}
	t.Fatalf("%s does not listen on %s", program, addr)
}

func skipUnlessRequired(t *testing.T, dependency, message string) {
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), dependency) {
		t.Fatal(message + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(message)
}
