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
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlocktest"
)

// setup is a deployment on which redsync works.
type setup struct {
	// client is the client that an application would pass to redsync.
	client redis.UniversalClient
	// url addresses the same deployment for redlock.Open. It is empty if no URL can describe the deployment.
	url string
	// placement determines which keys share a server.
	placement keyspace.Placement
	// wantRemedy is text that the error from New or Lock must contain with default options. It is empty if they work.
	wantRemedy string
	// deniesLibraryKeys is true if the ACL user cannot access the keys that read locks and semaphores need.
	deniesLibraryKeys bool
	// forceEviction, if set, makes the server evict keys.
	forceEviction func()
}

// setups maps the name of each deployment to a function that starts it for one test.
var setups = map[string]func(*testing.T) setup{
	"allkeys-lru":             evictingCache("allkeys-lru"),
	"allkeys-random":          evictingCache("allkeys-random"),
	"volatile-lru":            evictingCache("volatile-lru"),
	"volatile-ttl":            evictingCache("volatile-ttl"),
	"miniredis":               startMiniredis,
	"Redis 6.0":               oldRedis("6"),
	"Redis 5":                 oldRedis("5"),
	"no dangerous commands":   userWithPermissions("~*", "&*"),
	"only the names of locks": userWithPermissions("~"+namePrefix+"*", "resetchannels"),
	"Sentinel":                startSentinelWithoutReplica,
	"Sentinel with routing":   startSentinelWithRouting,
	"cluster":                 startCluster,
	"Ring":                    startRing,
	"twemproxy":               startTwemproxy,
	"serverless":              startServerless,
}

// namePrefix is the prefix of every lock name in these setups.
const namePrefix = "app."

func startServers(t *testing.T, count int, args ...string) []*redlocktest.Node {
	redlocktest.RequireServer(t)
	return redlocktest.New(t, count, redlocktest.Processes(), redlocktest.Args(args...)).Nodes()
}

func plainSetup(addr string) setup {
	return setup{client: redis.NewClient(&redis.Options{Addr: addr}), url: "redis://" + addr}
}

// evictingCache starts a server with an eviction policy. Its forceEviction fills the server until it evicts keys, and
// then frees some memory so that no lock is evicted by chance.
func evictingCache(policy string) func(*testing.T) setup {
	return func(t *testing.T) setup {
		server := startServers(t, 1, "--maxmemory", "16mb", "--maxmemory-policy", policy)[0]
		s := plainSetup(server.Addr())
		s.wantRemedy = "noeviction"
		ctx := t.Context()
		page := strings.Repeat("x", 1<<19)
		pages := 0
		evictions := func() string { return s.client.InfoMap(ctx, "stats").Item("Stats", "evicted_keys") }
		s.forceEviction = func() {
			for before := evictions(); evictions() == before; pages++ {
				s.client.Set(ctx, "page/"+strconv.Itoa(pages), page, time.Hour)
			}
			s.client.Del(ctx, must(s.client.Keys(ctx, "page/*").Result())[:8]...)
		}
		return s
	}
}

func startMiniredis(t *testing.T) setup {
	return plainSetup(miniredis.RunT(t).Addr())
}

// oldRedis runs the binary named by REDLOCK_TEST_REDIS5 or REDLOCK_TEST_REDIS6. Debian no longer ships Redis 5, so the
// fallback for it is Redis 6.0 with HELLO and ACL disabled.
func oldRedis(version string) func(*testing.T) setup {
	return func(t *testing.T) setup {
		addr := mustReserveAddr(t)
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
		s := plainSetup(addr)
		s.wantRemedy = "Redis 7"
		return s
	}
}

func userWithPermissions(keys, channels string) func(*testing.T) setup {
	return func(t *testing.T) setup {
		server := startServers(t, 1)[0]
		must(server.Client().Do(t.Context(), "acl", "setuser", "app", "on", ">secret", keys, channels, "+@all", "-@dangerous").Result())
		return setup{
			client:     redis.NewClient(&redis.Options{Addr: server.Addr(), Username: "app", Password: "secret"}),
			url:        "redis://app:secret@" + server.Addr(),
			wantRemedy: "+info",

			deniesLibraryKeys: keys != "~*",
		}
	}
}

func startSentinel(t *testing.T) *redis.FailoverOptions {
	_, port, _ := net.SplitHostPort(startServers(t, 1)[0].Addr())
	return &redis.FailoverOptions{MasterName: sentineltest.MasterName, SentinelAddrs: []string{sentineltest.Start(t, port)}}
}

func startSentinelWithoutReplica(t *testing.T) setup {
	options := startSentinel(t)
	return setup{
		client:     redis.NewFailoverClient(options),
		url:        "redis+sentinel://" + options.SentinelAddrs[0] + "/" + options.MasterName,
		wantRemedy: "start a replica",
	}
}

func startSentinelWithRouting(t *testing.T) setup {
	options := startSentinel(t)
	options.RouteRandomly = true
	return setup{client: redis.NewFailoverClusterClient(options), placement: keyspace.ByHashTag, wantRemedy: "NewUniversal"}
}

func startCluster(t *testing.T) setup {
	redlocktest.RequireServer(t)
	cluster := redlocktest.NewCluster(t, 3)
	return setup{
		client:     redis.NewClusterClient(cluster.Options()),
		url:        "redis+cluster://" + cluster.Servers()[0].Addr(),
		placement:  keyspace.ByHashTag,
		wantRemedy: "not mutually exclusive",
	}
}

func startRing(t *testing.T) setup {
	shards := make(map[string]string)
	for i, server := range startServers(t, 3) {
		shards[strconv.Itoa(i)] = server.Addr()
	}
	return setup{client: redis.NewRing(&redis.RingOptions{Addrs: shards}), placement: keyspace.ByHashTag, wantRemedy: "one client per master"}
}

// startTwemproxy spreads keys over three servers, without regard to hash tags.
func startTwemproxy(t *testing.T) setup {
	program, err := exec.LookPath("nutcracker")
	if err != nil {
		skipUnlessRequired(t, "twemproxy", "no nutcracker on PATH (install it with: apt install nutcracker)")
	}
	addr := mustReserveAddr(t)
	config := "locks:\n  listen: " + addr + "\n  redis: true\n  redis_auth: secret\n  hash: murmur\n  servers:\n"
	for i, server := range startServers(t, 3, "--requirepass", "secret") {
		config += fmt.Sprintf("    - %s:1 shard%d\n", server.Addr(), i)
	}
	configFile := filepath.Join(t.TempDir(), "nutcracker.yml")
	if err := os.WriteFile(configFile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	_, statsPort, _ := net.SplitHostPort(mustReserveAddr(t))
	startProgram(t, addr, program, "--conf-file", configFile, "--stats-addr", "127.0.0.1", "--stats-port", statsPort,
		"--output", os.DevNull) // On Debian, only root may write to the default log file.
	client := redis.NewClient(&redis.Options{Addr: addr, Password: "secret", Protocol: 2, DisableIdentity: true})
	goredis.OmitHelloOn(client) // Without such a hook, go-redis cannot use twemproxy at all.
	return setup{client: client, url: "redis://:secret@" + addr, placement: keyspace.ByProxy, wantRemedy: "connect directly to the masters behind it"}
}

func startServerless(t *testing.T) setup {
	redlocktest.RequireServer(t)
	server := redlocktest.NewCluster(t, 1).Servers()[0]
	s := plainSetup(serviceproxy.StartServerless(t, server.Addr()).Addr())
	s.placement = keyspace.ByHashTag
	s.wantRemedy = "not serverless"
	return s
}

func mustReserveAddr(t *testing.T) string {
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
	require.Eventually(t, hangTimeout, program+" listens on "+addr, func() bool {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
}

func skipUnlessRequired(t *testing.T, dependency, message string) {
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), dependency) {
		t.Fatal(message + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(message)
}
