package docker

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// hangTimeout bounds waits that normally finish much sooner.
	hangTimeout = 30 * time.Second
	// noReplyTimeout is how long a test waits before it concludes that a node is unresponsive.
	noReplyTimeout = 300 * time.Millisecond
)

// These constants name the ways in which clients reach the nodes of a fleet.
const (
	publishedPorts = false
	directAccess   = true
)

func TestMain(m *testing.M) {
	// The go-redis log would be full of lines about dead nodes.
	logging.Disable()
	// The tests mostly wait for the daemon, so several can run concurrently. The command line overrides this default.
	_ = flag.Set("test.parallel", "6")
	os.Exit(m.Run())
}

// readLine returns the next line from a connection, "timeout" if none arrives, or "broken" if the connection breaks.
func readLine(conn net.Conn, wait time.Duration) string {
	_ = conn.SetReadDeadline(time.Now().Add(wait))
	line, err := bufio.NewReader(conn).ReadString('\n')
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "timeout"
	case err != nil:
		return "broken"
	}
	return strings.TrimSpace(line)
}

// faultEffects describes what a client observes if it sends a SET on an open connection during a fault.
type faultEffects struct {
	// replyDuringFault is "+OK", "timeout" or "broken".
	replyDuringFault string
	// replyAfterHealing is read only if replyDuringFault is "timeout".
	replyAfterHealing string
	// writeApplied is true if the SET has taken effect after the fault is healed.
	writeApplied bool
	// dataLost is true if a key that was saved before the fault is gone.
	dataLost bool
	// scriptsLost is true if a script that was loaded before the fault is gone.
	scriptsLost bool
	// restarted is true if the server has a new run ID.
	restarted bool
}

// assertFaultEffects injects the faults into the first node, sends a SET, and heals the faults in the same order. It
// injects each fault twice, because injection must be idempotent. The second node must respond throughout.
func assertFaultEffects(t *testing.T, f *fleet, kinds []fault.Kind, want faultEffects) {
	ctx := t.Context()
	target := f.nodes[0]
	client := redis.NewClient(&redis.Options{Addr: target.addr, ReadTimeout: hangTimeout})
	defer client.Close()
	runID := func() string { return regexp.MustCompile(`run_id:\w+`).FindString(client.Info(ctx, "server").Val()) }
	scriptHash, err := client.ScriptLoad(ctx, "return 1").Result()
	require.NoError(t, err)
	initialRunID := runID()
	conn, err := net.Dial("tcp", target.addr)
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, client.Del(ctx, "late").Err())
	require.NoError(t, client.Set(ctx, "key", 1, 0).Err())
	require.NoError(t, client.Save(ctx).Err())
	fmt.Fprint(conn, "PING\r\n")
	require.Equal(t, "reply before the fault", readLine(conn, hangTimeout), "+PONG")

	for _, kind := range kinds {
		for range 2 {
			require.NoError(t, f.Begin(ctx, fault.Fault{Kind: kind}, 1))
		}
	}
	fmt.Fprint(conn, "SET late 1\r\n")
	timeout := hangTimeout
	if want.replyDuringFault == "timeout" {
		timeout = noReplyTimeout
	}
	got := faultEffects{replyDuringFault: readLine(conn, timeout)}
	for i, kind := range kinds {
		pingCtx, cancel := context.WithTimeout(ctx, noReplyTimeout)
		if err := target.command(pingCtx, "ping"); err == nil && !kind.Instant() {
			t.Errorf("%v: the node responded before %v were healed", kinds, kinds[i:])
		}
		cancel()
		require.NoError(t, f.nodes[1].command(ctx, "ping"))
		require.NoError(t, f.End(ctx, fault.Fault{Kind: kind}, 1))
	}

	if got.replyDuringFault == "timeout" {
		got.replyAfterHealing = readLine(conn, hangTimeout)
	}
	got.dataLost = client.Exists(ctx, "key").Val() == 0
	got.writeApplied = client.Exists(ctx, "late").Val() == 1
	cached, err := client.ScriptExists(ctx, scriptHash).Result()
	require.NoError(t, err)
	got.scriptsLost = !cached[0]
	got.restarted = runID() != initialRunID
	if got != want {
		t.Errorf("%v: got %+v, want %+v", kinds, got, want)
	}
}

// Each case injects faults into a node with persistence, sends a SET on an open connection, and heals the faults. With
// published ports, a Cut breaks the connection. All cases share one fleet, because starting containers is slow.
func TestFaultsOnPublishedPorts(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	f := startFleet(t, "everysec", publishedPorts)
	assertFaultEffects(t, f, []fault.Kind{fault.Pause},
		faultEffects{replyDuringFault: "timeout", replyAfterHealing: "+OK", writeApplied: true})
	assertFaultEffects(t, f, []fault.Kind{fault.Cut},
		faultEffects{replyDuringFault: "broken"})
	assertFaultEffects(t, f, []fault.Kind{fault.Flush},
		faultEffects{replyDuringFault: "+OK", writeApplied: true, dataLost: true})
	assertFaultEffects(t, f, []fault.Kind{fault.ScriptFlush},
		faultEffects{replyDuringFault: "+OK", writeApplied: true, scriptsLost: true})
	assertFaultEffects(t, f, []fault.Kind{fault.KillKeep, fault.Cut},
		faultEffects{replyDuringFault: "broken", scriptsLost: true, restarted: true})
	assertFaultEffects(t, f, []fault.Kind{fault.KillEmpty, fault.Cut},
		faultEffects{replyDuringFault: "broken", dataLost: true, scriptsLost: true, restarted: true})
	for _, kind := range fault.Kinds() {
		if f.Can(kind, true) {
			t.Errorf("%s: the fleet reports support for failpoints", kind)
		}
		if !f.Can(kind, false) && f.Begin(t.Context(), fault.Fault{Kind: kind}, 1) == nil {
			t.Errorf("%s: Begin succeeded for an unsupported fault", kind)
		}
	}
}

// If clients connect directly to the containers, a Cut is a true partition: a SET that is sent during the fault is
// executed afterwards. The nodes have no persistence, so even KillKeep loses their data.
func TestFaultsWithDirectAccess(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	if runtime.GOOS != "linux" {
		t.Skip("container addresses are only reachable on Linux")
	}
	f := startFleet(t, "none", directAccess)
	assertFaultEffects(t, f, []fault.Kind{fault.Cut},
		faultEffects{replyDuringFault: "timeout", replyAfterHealing: "+OK", writeApplied: true})
	assertFaultEffects(t, f, []fault.Kind{fault.Pause, fault.KillKeep},
		faultEffects{replyDuringFault: "broken", dataLost: true, scriptsLost: true, restarted: true})

	// Nodes that were down at the same time keep their addresses, even if they return in a different order.
	ctx := t.Context()
	first, second := f.nodes[0], f.nodes[1]
	require.NoError(t, second.command(ctx, "set", "mine", 1))
	require.NoError(t, first.kill(ctx))
	require.NoError(t, first.setPaused(ctx, true))
	require.NoError(t, second.setDisconnected(ctx, true))
	require.NoError(t, second.setDisconnected(ctx, false))
	require.NoError(t, first.restart(ctx, false))
	require.NoError(t, second.command(ctx, "get", "mine"))
}

// startFleet starts two nodes. Its cleanup checks that closing the fleet removes everything, even if the nodes are
// killed, disconnected or paused.
func startFleet(t *testing.T, persist string, direct bool) *fleet {
	requireImage(t)
	t.Parallel()
	f, err := start(t.Context(), 2, persist, direct)
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx := context.Background()
		a, b := f.nodes[0], f.nodes[1]
		volume, err := docker(ctx, "inspect", "--format", "{{range .Mounts}}{{.Name}}{{end}}", a.name)
		// The errors are joined so that the fleet is closed even if an earlier step fails.
		require.NoError(t, errors.Join(err, a.kill(ctx), a.setDisconnected(ctx, true), b.setPaused(ctx, true), f.close()))
		if exists(a.name) || exists(b.name) || exists(f.name) || (volume != "") != a.persists() || volume != "" && exists(volume) {
			t.Errorf("fleet %s or its volume %q was not removed completely", f.name, volume)
		}
	})
	return f
}

// requireImage is like RequireDocker, but also needs an existing image or the local Redis binaries to build one from.
func requireImage(t *testing.T) {
	t.Helper()
	RequireDocker(t)
	_, err := EnsureImage(t.Context())
	if errors.Is(err, exec.ErrNotFound) {
		Missing(t, err.Error())
	}
	require.NoError(t, err)
}

// exists reports whether the daemon has an object with the given name.
func exists(name string) bool { return runDocker(context.Background(), "inspect", name) == nil }

// Starting a fleet removes the containers of processes that have exited, but not those of a running process.
func TestStartRemovesAbandonedContainers(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	requireImage(t)
	exited := exec.Command("docker", "--version")
	image, err := EnsureImage(t.Context())
	require.NoError(t, err)
	require.NoError(t, exited.Run())
	active := &fleet{name: fmt.Sprint("redlock-runs-", os.Getpid())}
	abandoned := fmt.Sprint("redlock-left-", os.Getpid())
	defer active.close()
	require.NoError(t, runDocker(t.Context(), append(append([]string{"create", "--name", active.name}, labels(active.name)...), image)...))
	exitedPIDLabel := fmt.Sprint(pidLabel, "=", exited.Process.Pid)
	require.NoError(t, runDocker(t.Context(), append(append([]string{"create", "--name", abandoned}, labels(abandoned)...), "--label", exitedPIDLabel, image)...))

	// This start fails because the image has no server. It must clean up after itself.
	t.Setenv("REDLOCK_IMAGE", mustCreateEmptyImage(t))
	_, err = start(t.Context(), 1, "none", publishedPorts)
	name := regexp.MustCompile(`redlock-[0-9a-f]{8}`).FindString(fmt.Sprint(err))
	if name == "" || exists(name) || exists(abandoned) || !exists(active.name) {
		t.Errorf("start returned %v; failed fleet exists: %v, abandoned: %v, active: %v; want only the active fleet",
			err, exists(name), exists(abandoned), exists(active.name))
	}
	for _, n := range []int{0, maxNodes + 1} {
		if _, err := start(t.Context(), n, "none", publishedPorts); err == nil || !strings.Contains(err.Error(), "1 to 200 nodes") {
			t.Errorf("%d nodes: %v", n, err)
		}
	}
}

// mustCreateEmptyImage creates an empty image and returns its tag.
func mustCreateEmptyImage(t *testing.T) string {
	tag := fmt.Sprint("redlock-decoy:", os.Getpid())
	id, err := dockerWithoutTimeout(t.Context(), bytes.NewReader(make([]byte, 1024)), "import", "--change", `ENTRYPOINT ["none"]`, "-", tag)
	require.NoError(t, err)
	t.Cleanup(func() { _ = runDocker(context.Background(), "rmi", tag, id) })
	return tag
}

// The first build replaces an outdated image, and the second leaves the result unchanged. EnsureImage uses the image in
// REDLOCK_IMAGE if it exists locally, and fails if it can be neither found nor pulled.
func TestImage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	RequireDocker(t)
	redlocktest.RequireServer(t)
	if _, err := exec.LookPath("redis-cli"); err != nil {
		Missing(t, err.Error())
	}
	tag := mustCreateEmptyImage(t)
	var ids [3]string
	for i := range ids {
		id, err := docker(t.Context(), "inspect", "--format", "{{.Id}}", tag)
		require.NoError(t, err)
		require.NoError(t, build(t.Context(), tag))
		ids[i] = id
	}
	first, _ := hostImage()
	if again, err := readImage(); err != nil || again.contentHash != first.contentHash || ids[1] == ids[0] || ids[2] != ids[1] {
		t.Errorf("got content hashes %s and %s, error %v and image IDs %q; want equal hashes and one rebuild",
			first.contentHash, again.contentHash, err, ids)
	}
	t.Setenv("REDLOCK_IMAGE", ids[1])
	if image, err := EnsureImage(t.Context()); err != nil || image != ids[1] {
		t.Errorf("existing image: got %s and error %v", image, err)
	}
	t.Setenv("REDLOCK_IMAGE", "No Image") // The docker command refuses this name without asking a registry.
	if image, err := EnsureImage(t.Context()); err == nil || !strings.Contains(err.Error(), "could not be pulled") {
		t.Errorf("unavailable image: got %s and error %v", image, err)
	}
}

// A fake ldd reports a missing shared library, which must be an error because the image would not work without it.
func TestMissingLibrary(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ldd"), []byte("#!/bin/sh\necho 'libx.so.1 => not found'\n"), 0o755))
	t.Setenv("PATH", dir)
	if libs, err := libraries("server"); err == nil {
		t.Errorf("got libraries %q, want an error", libs)
	}
}

// outcomeRecorder is a fake test that records whether it was first skipped or failed.
type outcomeRecorder struct {
	testing.TB
	output string
}

func (e *outcomeRecorder) Fatal(why ...any) { e.output += fmt.Sprint("fail ", why) }
func (e *outcomeRecorder) Skip(why ...any)  { e.output += fmt.Sprint("skip ", why) }

// Without a docker command, RequireDocker skips the test, or fails it if REDLOCK_TEST_REQUIRE contains "docker".
func TestRequireDocker(t *testing.T) {
	t.Setenv("PATH", "")
	for required, want := range map[string]string{"": "skip", "redis,docker": "fail"} {
		t.Setenv("REDLOCK_TEST_REQUIRE", required)
		recorder := &outcomeRecorder{TB: t}
		RequireDocker(recorder)
		if !strings.HasPrefix(recorder.output, want) || !strings.Contains(recorder.output, "cannot reach the Docker daemon") {
			t.Errorf("REDLOCK_TEST_REQUIRE=%q: got %q, want %s", required, recorder.output, want)
		}
	}
}

// shortPlan uses only three containers, and injects each supported fault except KillKeep once.
const shortPlan = `tier docker
seed 1
nodes 3
clients 4
names 2
ttl 1s
maxttl 1s
drift 0.01
duration 9s
persist none
guard on
fencing on
fault 1s +500ms node 1 pause
fault 2s +600ms node 2 cut
fault 3s +200ms node 3 kill-empty
fault 6.5s node 1 flush
fault 8s node 2 script-flush
`

// A plan that kills, pauses, disconnects and flushes containers causes no violation. The floors are the minimum
// activity that the run must reach. Long test runs use generated plans instead of shortPlan.
func TestTier(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	requireImage(t)
	t.Parallel()
	floors := check.Tally{Holds: 20, Contended: 5, Renewed: 1, Writes: 5,
		Faults: map[fault.Kind]int{fault.KillEmpty: 1, fault.Pause: 1, fault.Cut: 1, fault.Flush: 1}}
	cfg := chaos.Config{Tier: chaos.Docker, Plan: seeds.ShortOrLong(shortPlan, ""), Work: chaos.Exclusive, Dir: chaos.Dir(t), Floors: floors}
	require.NoError(t, chaos.RunInTest(t, cfg).Err())
}
