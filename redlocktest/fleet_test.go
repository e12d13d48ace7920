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

	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/process"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestMain(m *testing.M) {
	// The tests on real servers mostly wait. The command line is parsed later, so it can still choose another number.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}

func TestBadUse(t *testing.T) {
	refuses := func(want string) func(*Fleet, error) {
		return func(_ *Fleet, err error) {
			if err == nil || !matches(err.Error(), "…"+want+"…") || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v, want %q and no password", err, want)
			}
		}
	}
	refuses("at least one node")(Start(-1))
	refuses("at least one node…Persistence(7)")(Start(0, Persist(7)))
	refuses("at most")(Start(100000))
	refuses("mutually exclusive")(Start(1, Piped(), Processes()))
	refuses("Args requires Processes")(Start(1, Args("--maxmemory", "1mb")))
	refuses("--port")(Start(1, Processes(), Args("--port", "1")))
	refuses("require Processes")(Start(1, Faketime()))
	refuses("node index 1 is out of range for a fleet of size 1")(Start(1, Processes(), ClockRate(1, 2)))
	refuses("invalid ClockRate 0")(Start(1, Processes(), ClockRate(0, 0)))
	refuses("invalid ClockRate NaN")(Start(1, Processes(), ClockRate(0, math.NaN())))
	refuses("no nodes")(Before(nil))
	refuses("node 1: invalid URL…node 2: …colour")(
		Before([]string{"redis://:hunter2@host:port", "rediss://:hunter2@host:6379?colour=red"}))
	synctest.Test(t, func(*testing.T) { refuses("Piped option is required")(Start(1)) })

	RequireServer(t)
	requireNoLeaks(t)
	refuses("end of the server log…no-such-setting")(Start(2, Processes(), Args("--no-such-setting", "1")))
}

func TestNames(t *testing.T) {
	got := fmt.Sprint(None, Everysec, Always, BeforeSend, BeforeReply, Point(2), Pass, Swallow, Reset, Tear, Fate(-1))
	if got != "None Everysec Always BeforeSend BeforeReply Point(2) Pass Swallow Reset Tear Fate(-1)" {
		t.Error(got)
	}
}

// requireNoLeaks fails the test if it leaves a goroutine or a temporary file behind.
func requireNoLeaks(t *testing.T) {
	dir, goroutines := t.TempDir(), runtime.NumGoroutine()
	t.Setenv("TMPDIR", dir)
	t.Cleanup(func() {
		eventually(t, "all goroutines have ended", func() bool { return runtime.NumGoroutine() <= goroutines })
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v %v", left, err)
		}
	})
}

// Close leaves nothing, whatever state the nodes are in and whatever goes on.
func TestClose(t *testing.T) {
	requireNoLeaks(t)
	on(t, "all Always 5", func(s *stage) {
		ctx, f, clients := context.Background(), s.fleet, s.fleet.Clients()
		var busy sync.WaitGroup
		defer busy.Wait()
		for _, c := range clients {
			sub := c.Subscribe(ctx, "news")
			defer sub.Close()
			sub.Channel()
			busy.Go(func() { c.BLPop(ctx, 0, "list") })
			require.NoError(s, c.Publish(ctx, "news", strings.Repeat("x", 100_000)).Err())
		}
		s.play("Kill", "node 1", "Pause", "node 2", "[network] Delay 1h", "node 3", "[network] Cut")
		for _, c := range clients {
			busy.Go(func() { c.Ping(ctx) })
		}
		time.Sleep(50 * time.Millisecond)
		f.Close()
		f.Close()
		s.play("node 4", "Restart => error: …closed", "client PING => error: …closed")
		if slices.ContainsFunc(f.Nodes(), (*Node).Running) {
			s.Error("a node still runs")
		}
	})
	// After many refused dials go-redis leaves a goroutine behind for a second, over which a bubble would panic.
	on(t, "piped", func(s *stage) {
		s.play("Kill", strings.Repeat("client PING => error: …refused\n", 15*runtime.GOMAXPROCS(0)))
	})
}

// Each node and each start has identities of its own, which scripts see too. The address stays.
func TestIdentity(t *testing.T) {
	t.Parallel()
	on(t, "all Always 2", func(s *stage) {
		seen, addr := map[string]bool{}, s.node.Addr()
		for _, step := range []string{"node 1", "node 0", "Restart", "RestartEmpty"} {
			s.play(step)
			for section, name := range map[string]string{"server": "run_id", "replication": "master_replid"} {
				id := field(s.T, s.node, name)
				if len(id) != 40 || seen[id] {
					s.Errorf("after %s: %s %q is malformed or not new", step, name, id)
				}
				seen[id] = true
				s.play(fmt.Sprintf("client EVAL return␣redis.call('INFO','%s') 0 => …%s:%s…", section, name, id))
			}
		}
		if urls := s.fleet.URLs(); s.fleet.Len() != 2 || !slices.Equal(urls, []string{"redis://" + addr, "redis://" + s.fleet.Node(1).Addr()}) {
			s.Errorf("%d nodes at %q", s.fleet.Len(), urls)
		}
	})
}

// Kills and restarts while commands run, scripts among them, must not upset the embedded server.
func TestKillUnderLoad(t *testing.T) {
	t.Parallel()
	on(t, "all Always", func(s *stage) {
		ctx, stop := context.WithCancel(s.Context())
		var busy sync.WaitGroup
		for range 4 {
			busy.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
					s.outcome("client " + strings.Repeat("EVAL return␣redis.call('INCR','n') 0 | ", 20) + "PING")
				}
			})
		}
		defer busy.Wait()
		defer stop()
		s.play(strings.Repeat("sleep 20ms \n Restart \n", 5), "soon client SET k v")
	})
}

// Masters that are not ours: their network is broken, their data stay.
func TestBefore(t *testing.T) {
	t.Parallel()
	on(t, "bare password", func(theirs *stage) {
		f, err := Before([]string{"redis://:secret@" + theirs.node.Addr() + "/3"})
		require.NoError(theirs, err)
		defer f.Close()
		s := newStage(theirs.T, kind{}, f)
		s.play("URL => redis://:secret@"+s.node.Addr()+"/3", "client SET k v", "tap all", "client GET k => v", "BeforeSend => …GET k")
		s.play("Kill", "Running => false", "hasty GET k => error: …", "RestartEmpty => error: …external server…")
		s.play("Restart", "client GET k => v", "admin GET k => v")
		theirs.play("Running => true", "admin INFO keyspace => …db3:keys=1…")
	})
}

// The proxy does the TLS handshake itself, and Kill must not wait for a master that hangs in it.
func TestKillEndsADialOfBefore(t *testing.T) {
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

// go test runs packages side by side. If one got the port of a node that another has
// killed, the clients of that node would write to it: so the kernel must know that it is taken.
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

// A server in cluster mode also listens on a second port. An outgoing connection must not be able to take that one.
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

// Without a server or the library a test skips or fails, and says what to install.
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

// A run on another version of the server would pass without a test if the variable left out too much.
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

// The servers of a test binary that is killed go with it, stopped ones too.
func TestProcessesDieWithTheirParent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux kills children with their parent")
	}
	RequireServer(t)
	if os.Getenv(childProcessEnv) != "" {
		f := New(t, 2, Processes())
		fmt.Println("servers", field(t, f.Node(0), "process_id"), field(t, f.Node(1), "process_id"))
		f.Node(1).Pause()
		self, _ := os.FindProcess(os.Getpid())
		require.NoError(t, self.Kill())
		time.Sleep(hang)
	}
	out, _ := rerunInChildProcess(t, "TMPDIR="+t.TempDir()).Output()
	_, pids, _ := strings.Cut(string(out), "servers ")
	if len(strings.Fields(pids)) != 2 {
		t.Fatalf("the child said %q", out)
	}
	for _, pid := range strings.Fields(pids) {
		eventually(t, "the server ends", func() bool {
			stat, err := os.ReadFile("/proc/" + pid + "/stat")
			return err != nil || strings.Contains(string(stat), ") Z") // in a container nobody may reap orphans
		})
	}
}

func TestRestartWaitsForTheDataOfAServerWithoutINFO(t *testing.T) {
	t.Parallel()
	RequireServer(t)
	slowLoad := Args("--rename-command", "INFO", "", "--key-load-delay", "100")
	n := New(t, 1, Processes(), Persist(Always), slowLoad).Node(0)
	const keys = 8000 // A server that loads answers its clients after every 1,024 commands.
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
