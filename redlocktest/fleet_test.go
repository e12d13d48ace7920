package redlocktest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/process"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

func TestMain(m *testing.M) {
	// The tests on real servers mostly wait. The command line is parsed later, so it can still choose another number.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}

// Start and Before explain invalid arguments without revealing a password. In a pattern, "…" matches any text.
func TestInvalidArguments(t *testing.T) {
	assertRejected := func(want string) func(*Fleet, error) {
		return func(_ *Fleet, err error) {
			if err == nil || !matches(err.Error(), "…"+want+"…") || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v, want %q and no password", err, want)
			}
		}
	}
	assertRejected("at least one node")(Start(-1))
	assertRejected("at least one node…Persistence(7)")(Start(0, Persist(7)))
	assertRejected("at most")(Start(100000))
	assertRejected("mutually exclusive")(Start(1, Piped(), Processes()))
	assertRejected("Args requires Processes")(Start(1, Args("--maxmemory", "1mb")))
	assertRejected("--port")(Start(1, Processes(), Args("--port", "1")))
	assertRejected("require Processes")(Start(1, Faketime()))
	assertRejected("node index 1 is out of range for a fleet of size 1")(Start(1, Processes(), ClockRate(1, 2)))
	assertRejected("invalid ClockRate 0")(Start(1, Processes(), ClockRate(0, 0)))
	assertRejected("invalid ClockRate NaN")(Start(1, Processes(), ClockRate(0, math.NaN())))
	assertRejected("no nodes")(Before(nil))
	assertRejected("node 1: invalid URL…node 2: …colour")(
		Before([]string{"redis://:hunter2@host:port", "rediss://:hunter2@host:6379?colour=red"}))
	synctest.Test(t, func(*testing.T) { assertRejected("Piped option is required")(Start(1)) })

	RequireServer(t)
	requireNoLeaksAtCleanup(t)
	assertRejected("end of the server log…no-such-setting")(Start(2, Processes(), Args("--no-such-setting", "1")))
}

func TestConstantNames(t *testing.T) {
	got := fmt.Sprint(None, Everysec, Always, BeforeSend, BeforeReply, Point(2), Pass, Swallow, Reset, Tear, Fate(-1))
	if got != "None Everysec Always BeforeSend BeforeReply Point(2) Pass Swallow Reset Tear Fate(-1)" {
		t.Error(got)
	}
}

// requireNoLeaksAtCleanup fails the test if it leaves a goroutine or a temporary file behind.
func requireNoLeaksAtCleanup(t *testing.T) {
	dir, goroutines := t.TempDir(), runtime.NumGoroutine()
	t.Setenv("TMPDIR", dir)
	t.Cleanup(func() {
		require.Eventually(t, hangTimeout, "all goroutines have ended", func() bool { return runtime.NumGoroutine() <= goroutines })
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v %v", left, err)
		}
	})
}

// Close leaks no goroutines or files, even with blocked commands and with nodes that are killed, paused, delayed or
// partitioned. A step marked [network] runs only on fleets that have a proxy.
func TestClose(t *testing.T) {
	requireNoLeaksAtCleanup(t)
	// The test runs on all kinds of fleet, with Persist(Always) and five nodes.
	forEachFleet(t, "all Always 5", func(fx *fixture) {
		ctx, f, clients := context.Background(), fx.fleet, fx.fleet.Clients()
		var busy sync.WaitGroup
		defer busy.Wait()
		for _, c := range clients {
			sub := c.Subscribe(ctx, "news")
			defer sub.Close()
			sub.Channel()
			busy.Go(func() { c.BLPop(ctx, 0, "list") })
			require.NoError(fx, c.Publish(ctx, "news", strings.Repeat("x", 100_000)).Err())
		}
		fx.requireSteps("Kill", "node 1", "Pause", "node 2", "[network] Delay 1h", "node 3", "[network] Cut")
		for _, c := range clients {
			busy.Go(func() { c.Ping(ctx) })
		}
		time.Sleep(50 * time.Millisecond)
		f.Close()
		f.Close()
		fx.requireSteps("node 4", "Restart => error: …closed", "client PING => error: …closed")
		if slices.ContainsFunc(f.Nodes(), (*Node).Running) {
			fx.Error("a node still runs")
		}
	})
	// After many refused dials, a go-redis goroutine lingers for a second. The bubble panics unless Close waits for it.
	forEachFleet(t, "piped", func(fx *fixture) {
		fx.requireSteps("Kill", strings.Repeat("client PING => error: …refused\n", 15*runtime.GOMAXPROCS(0)))
	})
}

// Every node has a unique run_id and master_replid after each start, and scripts see the same values. The node's
// address does not change.
func TestIdentity(t *testing.T) {
	t.Parallel()
	// The test runs on all kinds of fleet, with Persist(Always) and two nodes.
	forEachFleet(t, "all Always 2", func(fx *fixture) {
		seen, addr := map[string]bool{}, fx.node.Addr()
		for _, step := range []string{"node 1", "node 0", "Restart", "RestartEmpty"} {
			fx.requireSteps(step)
			for section, name := range map[string]string{"server": "run_id", "replication": "master_replid"} {
				id := mustInfoField(fx.T, fx.node, name)
				if len(id) != 40 || seen[id] {
					fx.Errorf("after %s: %s %q is malformed or not new", step, name, id)
				}
				seen[id] = true
				fx.requireSteps(fmt.Sprintf("client EVAL return␣redis.call('INFO','%s') 0 => …%s:%s…", section, name, id))
			}
		}
		if urls := fx.fleet.URLs(); fx.fleet.Len() != 2 || !slices.Equal(urls, []string{"redis://" + addr, "redis://" + fx.fleet.Node(1).Addr()}) {
			fx.Errorf("%d nodes at %q", fx.fleet.Len(), urls)
		}
	})
}

// A node must still accept commands after being restarted repeatedly while clients run pipelines of scripts.
func TestKillUnderLoad(t *testing.T) {
	t.Parallel()
	// The test runs on all kinds of fleet, with Persist(Always). In a step, "soon" retries until the command succeeds.
	forEachFleet(t, "all Always", func(fx *fixture) {
		ctx, stop := context.WithCancel(fx.Context())
		scripts := strings.Repeat("EVAL return␣redis.call('INCR','n') 0 | ", 20)
		var busy sync.WaitGroup
		for range 4 {
			busy.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
					_, _ = fx.sendPipeline(fx.clients["client"], scripts+"PING") // The restarts make some of them fail.
				}
			})
		}
		defer busy.Wait()
		defer stop()
		fx.requireSteps(strings.Repeat("sleep 20ms \n Restart \n", 5), "soon client SET k v")
	})
}

// Before proxies an external master. Kill makes the master unreachable through the proxy, but leaves it running with
// its data.
func TestBefore(t *testing.T) {
	t.Parallel()
	// The external master is a real process with the password "secret". The "hasty" client never retries.
	forEachFleet(t, "bare password", func(external *fixture) {
		f, err := Before([]string{"redis://:secret@" + external.node.Addr() + "/3"})
		require.NoError(external, err)
		defer f.Close()
		fx := newFixture(external.T, fleetKind{}, f)
		fx.requireSteps("URL => redis://:secret@"+fx.node.Addr()+"/3", "client SET k v", "tap all", "client GET k => v", "BeforeSend => …GET k")
		fx.requireSteps("Kill", "Running => false", "hasty GET k => error: …", "RestartEmpty => error: …external server…")
		fx.requireSteps("Restart", "client GET k => v", "admin GET k => v")
		external.requireSteps("Running => true", "admin INFO keyspace => …db3:keys=1…")
	})
}

func TestBeforeRejectsInvalidLists(t *testing.T) {
	t.Parallel()
	_, err := Before(make([]string, 1000))
	require.ErrorContains(t, err, "redlocktest: nodes 1, 2, 3, 4, 5 and 995 more: address is empty")
	_, err = Before(slices.Repeat([]string{"redis+cluster://" + New(t, 1).Nodes()[0].Addr() + "?voters=100"}, 11))
	require.ErrorContains(t, err, "too many nodes")
}

// The proxy does the TLS handshake itself, and Kill must not wait for a master that hangs in it.
func TestKillCancelsDialToExternalMaster(t *testing.T) {
	silentMaster, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silentMaster.Close()
	f, err := Before([]string{"rediss://" + silentMaster.Addr().String()})
	require.NoError(t, err)
	defer f.Close()
	client, err := net.Dial("tcp", f.Node(0).Addr())
	require.NoError(t, err)
	defer client.Close()
	handshake, err := silentMaster.Accept()
	require.NoError(t, err)
	defer handshake.Close()

	began := time.Now()
	f.Node(0).Kill()
	if took := time.Since(began); took > externalTimeout {
		t.Errorf("Kill took %v", took)
	}
}

// The port of a killed node stays reserved, by a UDP socket, until the fleet is closed. Otherwise a test process
// running in parallel could start a server there, and receive the writes of the killed node's clients.
func TestPortOfAKilledNode(t *testing.T) {
	f := New(t, 1)
	f.Node(0).Kill()
	addr, err := net.ResolveUDPAddr("udp", f.Node(0).Addr())
	require.NoError(t, err)
	_, reserveErr := ports.ReserveAddr(addr.String())
	if _, err := net.ListenUDP("udp", addr); err == nil || reserveErr == nil {
		t.Error("the port is free")
	}
	f.Close()
	c, err := net.ListenUDP("udp", addr)
	require.NoError(t, err)
	_ = c.Close()
}

// The cluster bus port must be reserved and lie below the ephemeral range, so that no outgoing connection can take it.
func TestPortOfAClusterBus(t *testing.T) {
	RequireServer(t)
	const firstEphemeralPort = 32768
	f := New(t, 1, Processes(), Args("--cluster-enabled", "yes"))
	f.Node(0).Kill()
	addr, err := net.ResolveTCPAddr("tcp", f.Node(0).Addr())
	require.NoError(t, err)
	busPort := addr.Port + ports.ClusterBusOffset
	if busPort >= firstEphemeralPort {
		t.Errorf("the bus has port %d, which outgoing connections use too", busPort)
	}
	if reservation, err := ports.ReserveAddr(ports.Loopback(busPort)); err == nil {
		_ = reservation.Close()
		t.Errorf("port %d of the bus is free", busPort)
	}
}

const childProcessEnv = "REDLOCKTEST_CHILD"

// rerunInChildProcess returns a command that runs the current test in a new process, with childProcessEnv set.
func rerunInChildProcess(t *testing.T, env ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = slices.Concat(os.Environ(), env, []string{childProcessEnv + "=1"})
	return cmd
}

// Without redis-server or libfaketime, RequireFaketime prints installation instructions and skips the test, or fails it
// if REDLOCK_TEST_REQUIRE lists the dependency. In a pattern, "…" matches any text.
func TestRequire(t *testing.T) {
	if os.Getenv(childProcessEnv) != "" {
		process.FaketimeGlob = "/nowhere/*.so"
		if _, err := Start(1, Processes(), Faketime()); !errors.Is(err, process.ErrNoFaketime) {
			t.Fatalf("Start: %v", err)
		}
		RequireFaketime(t)
		return
	}
	RequireServer(t)
	for env, want := range map[string]string{
		"REDLOCK_TEST_REQUIRE= PATH=":             "…apt install redis-server…--- SKIP…",
		"REDLOCK_TEST_REQUIRE=docker,redis PATH=": "…apt install redis-server…--- FAIL…",
		"REDLOCK_TEST_REQUIRE=redis":              "…apt install faketime…--- SKIP…",
		"REDLOCK_TEST_REQUIRE=redis,faketime":     "…apt install faketime…--- FAIL…",
	} {
		if out, _ := rerunInChildProcess(t, strings.Fields(env)...).CombinedOutput(); !matches(string(out), want) {
			t.Errorf("%s: %s", env, out)
		}
	}
}

// REDLOCK_TEST_ONLY=servers must skip only embedded fleets. If it skipped real servers too, a run against another
// server version would pass without testing anything.
func TestOnlyServers(t *testing.T) {
	RequireServer(t)
	t.Setenv("REDLOCK_TEST_ONLY", "servers")
	started := map[string]bool{}
	for kind, opts := range map[string][]Option{"embedded": nil, "piped": {Piped()}, "processes": {Processes()}} {
		t.Run(kind, func(t *testing.T) {
			New(t, 1, opts...)
			started[kind] = true
		})
	}
	if len(started) != 1 || !started["processes"] {
		t.Errorf("started: %v", started)
	}
}

// When a test binary is killed, its servers exit too, even if they are paused.
func TestProcessesDieWithTheirParent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux kills children with their parent")
	}
	RequireServer(t)
	if os.Getenv(childProcessEnv) != "" {
		f := New(t, 2, Processes())
		fmt.Println("servers", mustInfoField(t, f.Node(0), "process_id"), mustInfoField(t, f.Node(1), "process_id"))
		f.Node(1).Pause()
		self, _ := os.FindProcess(os.Getpid())
		require.NoError(t, self.Kill())
		time.Sleep(hangTimeout)
	}
	out, _ := rerunInChildProcess(t, "TMPDIR="+t.TempDir()).Output()
	_, pids, _ := strings.Cut(string(out), "servers ")
	if len(strings.Fields(pids)) != 2 {
		t.Fatalf("want two process IDs in the child's output, got %q", out)
	}
	for pid := range strings.FieldsSeq(pids) {
		require.Eventually(t, hangTimeout, "the server exits", func() bool {
			stat, err := os.ReadFile("/proc/" + pid + "/stat")
			return err != nil || strings.Contains(string(stat), ") Z") // In a container, orphans may stay zombies.
		})
	}
}

func TestRestartWaitsForTheDataOfAServerWithoutINFO(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	RequireServer(t)
	slowLoad := Args("--rename-command", "INFO", "", "--key-load-delay", "100")
	n := New(t, 1, Processes(), Persist(Always), slowLoad).Node(0)
	const keys = 8000 // While it loads its data, a server replies to clients after every 1,024 commands.
	writes := n.Client().Pipeline()
	for i := range keys {
		writes.Set(t.Context(), fmt.Sprint(i), "x", 0)
	}
	if _, err := writes.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.Restart(); err != nil {
		t.Fatal(err)
	}
	withoutRetries := redis.NewClient(&redis.Options{Addr: n.Addr(), MaxRetries: -1})
	defer withoutRetries.Close()
	if loaded, err := withoutRetries.DBSize(t.Context()).Result(); loaded != keys {
		t.Errorf("%d keys after the restart, want %d; error: %v", loaded, keys, err)
	}
}
