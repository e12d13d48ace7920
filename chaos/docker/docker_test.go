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
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// hangTimeout ends a wait that should have ended long before.
	hangTimeout = 30 * time.Second
	// silence is how long a connection must deliver nothing to count as silent.
	silence = 300 * time.Millisecond
)

func TestMain(m *testing.M) {
	// The go-redis log would be full of lines about dead nodes.
	logging.Disable()
	// The tests mostly wait for the daemon, so several can run at once. The command line overrides this default.
	_ = flag.Set("test.parallel", "6")
	os.Exit(m.Run())
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// readLine returns the next line from a connection, or "silence" after a timeout, or "broken" if the connection breaks.
func readLine(conn net.Conn, wait time.Duration) string {
	_ = conn.SetReadDeadline(time.Now().Add(wait))
	line, err := bufio.NewReader(conn).ReadString('\n')
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "silence"
	case err != nil:
		return "broken"
	}
	return strings.TrimSpace(line)
}

// checkFaults begins each fault twice on the first node, and ends the faults in the same order. want describes what a
// connected client sees when it writes meanwhile, and which data is left afterwards.
func checkFaults(t *testing.T, f *fleet, want string, kinds ...fault.Kind) {
	ctx, n := t.Context(), f.nodes[0]
	c := redis.NewClient(&redis.Options{Addr: n.addr, ReadTimeout: hangTimeout})
	defer c.Close()
	runID := func() string { return regexp.MustCompile(`run_id:\w+`).FindString(c.Info(ctx, "server").Val()) }
	script, id := c.ScriptLoad(ctx, "return 1"), runID()
	conn, err := net.Dial("tcp", n.addr)
	must(t, err, script.Err(), c.Del(ctx, "late").Err(), c.Set(ctx, "key", 1, 0).Err(), c.Save(ctx).Err())
	defer conn.Close()
	fmt.Fprint(conn, "PING\r\n")
	saw := []string{readLine(conn, hangTimeout)}
	for _, kind := range kinds {
		must(t, f.Begin(ctx, fault.Fault{Kind: kind}, 1), f.Begin(ctx, fault.Fault{Kind: kind}, 1))
	}
	fmt.Fprint(conn, "SET late 1\r\n")
	patience := map[bool]time.Duration{true: silence, false: hangTimeout}[strings.HasPrefix(want, "silence")]
	saw = append(saw, readLine(conn, patience))
	for i, kind := range kinds {
		brief, cancel := context.WithTimeout(ctx, silence)
		if err := n.command(brief, "ping"); err == nil && !kind.Instant() {
			t.Errorf("%v: it answers before the end of %v", kinds, kinds[i:])
		}
		cancel()
		must(t, f.nodes[1].command(ctx, "ping"), f.End(ctx, fault.Fault{Kind: kind}, 1))
	}
	if saw[1] == "silence" {
		saw = append(saw, readLine(conn, hangTimeout))
	}
	saw = append(saw, fmt.Sprint("key ", c.Exists(ctx, "key").Val()), fmt.Sprint("late ", c.Exists(ctx, "late").Val()))
	saw = append(saw, fmt.Sprint("script ", c.ScriptExists(ctx, script.Val()).Val()), fmt.Sprint("same ", runID() == id))
	if got := strings.Join(saw, ", "); got != "+PONG, "+want {
		t.Errorf("%v: %s, want +PONG, %s", kinds, got, want)
	}
}

// Faults are tested both through published ports and with direct access. Starting containers takes most of the time, so
// each of the two tests uses one fleet for all its faults.
func TestFaultsOnPublishedPorts(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	f := startFleet(t, "everysec", false)
	checkFaults(t, f, "silence, +OK, key 1, late 1, script [true], same true", fault.Pause)
	checkFaults(t, f, "broken, key 1, late 0, script [true], same true", fault.Cut)
	checkFaults(t, f, "+OK, key 0, late 1, script [true], same true", fault.Flush)
	checkFaults(t, f, "+OK, key 1, late 1, script [false], same true", fault.ScriptFlush)
	checkFaults(t, f, "broken, key 1, late 0, script [false], same false", fault.KillKeep, fault.Cut)
	checkFaults(t, f, "broken, key 0, late 0, script [false], same false", fault.KillEmpty, fault.Cut)
	for _, kind := range fault.Kinds() {
		if f.Can(kind, true) || !f.Can(kind, false) && f.Begin(t.Context(), fault.Fault{Kind: kind}, 1) == nil {
			t.Errorf("%s: it claims to know points, or does what it cannot", kind)
		}
	}
}

func TestFaultsInTheNetwork(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	if runtime.GOOS != "linux" {
		t.Skip("containers are reached by their addresses on Linux only: partitions are left out")
	}
	f := startFleet(t, "none", true)
	checkFaults(t, f, "silence, +OK, key 1, late 1, script [true], same true", fault.Cut)
	checkFaults(t, f, "broken, key 0, late 0, script [false], same false", fault.Pause, fault.KillKeep)
	// Nodes that were away together come back at their own addresses, in whatever order.
	a, b, ctx := f.nodes[0], f.nodes[1], t.Context()
	must(t, b.command(ctx, "set", "mine", 1), a.kill(ctx), a.setPaused(ctx, true), b.setDisconnected(ctx, true))
	must(t, b.setDisconnected(ctx, false), a.restart(ctx, false), b.command(ctx, "get", "mine"))
}

// startFleet starts two nodes. Its clean-up checks that closing the fleet removes everything, whatever state the nodes
// are in.
func startFleet(t *testing.T, persist string, direct bool) *fleet {
	RequireDocker(t)
	t.Parallel()
	f, err := start(t.Context(), 2, persist, direct)
	must(t, err)
	t.Cleanup(func() {
		ctx, a, b := context.Background(), f.nodes[0], f.nodes[1]
		volume, err := docker(ctx, "inspect", "--format", "{{range .Mounts}}{{.Name}}{{end}}", a.name)
		must(t, err, a.kill(ctx), a.setDisconnected(ctx, true), b.setPaused(ctx, true), f.close())
		if exists(a.name) || exists(b.name) || exists(f.name) || (volume != "") != a.persists() || volume != "" && exists(volume) {
			t.Errorf("something is left of %s, or of its volume %q", f.name, volume)
		}
	})
	return f
}

// exists says whether the daemon has an object with the given name.
func exists(name string) bool { return runDocker(context.Background(), "inspect", name) == nil }

// Starting a fleet removes what ended processes have left, and nothing that belongs to a running process.
func TestAbandoned(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	RequireDocker(t)
	ended := exec.Command("docker", "--version")
	image, err := EnsureImage(t.Context())
	must(t, err, ended.Run())
	runs, left := &fleet{name: fmt.Sprint("redlock-runs-", os.Getpid())}, fmt.Sprint("redlock-left-", os.Getpid())
	defer runs.close()
	must(t, runDocker(t.Context(), append(append([]string{"create", "--name", runs.name}, labels(runs.name)...), image)...))
	dead := fmt.Sprint(pidLabel, "=", ended.Process.Pid)
	must(t, runDocker(t.Context(), append(append([]string{"create", "--name", left}, labels(left)...), "--label", dead, image)...))

	// This start fails because the image has no server. It must clean up after itself.
	t.Setenv("REDLOCK_IMAGE", emptyImage(t))
	_, err = start(t.Context(), 1, "none", false)
	name := regexp.MustCompile(`redlock-[0-9a-f]{8}`).FindString(fmt.Sprint(err))
	if name == "" || exists(name) || exists(left) || !exists(runs.name) {
		t.Errorf("%v; left of it: %v, of one that has ended: %v, of one that runs: %v", err, exists(name), exists(left), exists(runs.name))
	}
	for _, n := range []int{0, maxNodes + 1} {
		if _, err := start(t.Context(), n, "none", false); err == nil || !strings.Contains(err.Error(), "1 to 200 nodes") {
			t.Errorf("%d nodes: %v", n, err)
		}
	}
}

// emptyImage makes an empty image, and returns its tag.
func emptyImage(t *testing.T) string {
	tag := fmt.Sprint("redlock-decoy:", os.Getpid())
	id, err := dockerWithoutTimeout(t.Context(), bytes.NewReader(make([]byte, 1024)), "import", "--change", `ENTRYPOINT ["none"]`, "-", tag)
	must(t, err)
	t.Cleanup(func() { _ = runDocker(context.Background(), "rmi", tag, id) })
	return tag
}

// An image that was made of other files is made anew, and one that is up to date is left alone.
func TestImage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	RequireDocker(t)
	redlocktest.RequireServer(t)
	tag := emptyImage(t)
	var ids [3]string
	for i := range ids {
		id, err := docker(t.Context(), "inspect", "--format", "{{.Id}}", tag)
		must(t, err, build(t.Context(), tag))
		ids[i] = id
	}
	first, _ := hostImage()
	if again, err := readImage(); err != nil || again.contentHash != first.contentHash || ids[1] == ids[0] || ids[2] != ids[1] {
		t.Errorf("read twice: %s and %s, %v; images %q", first.contentHash, again.contentHash, err, ids)
	}
	t.Setenv("REDLOCK_IMAGE", ids[1])
	if image, err := EnsureImage(t.Context()); err != nil || image != ids[1] {
		t.Errorf("an image that is there: %s, %v", image, err)
	}
	t.Setenv("REDLOCK_IMAGE", "No Image") // The docker command refuses this name without asking a registry.
	if image, err := EnsureImage(t.Context()); err == nil || !strings.Contains(err.Error(), "could not be pulled") {
		t.Errorf("an image that cannot be had: %s, %v", image, err)
	}
}

func TestMissingLibrary(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "ldd"), []byte("#!/bin/sh\necho 'libx.so.1 => not found'\n"), 0o755))
	t.Setenv("PATH", dir)
	if libs, err := libraries("server"); err == nil {
		t.Errorf("it is passed over: %q", libs)
	}
}

// endRecorder is a fake test that records whether it was first skipped or failed.
type endRecorder struct {
	testing.TB
	said string
}

func (e *endRecorder) Fatal(why ...any) { e.said += fmt.Sprint("fail ", why) }
func (e *endRecorder) Skip(why ...any)  { e.said += fmt.Sprint("skip ", why) }

func TestRequireDocker(t *testing.T) {
	t.Setenv("PATH", "")
	for require, want := range map[string]string{"": "skip", "redis,docker": "fail"} {
		t.Setenv("REDLOCK_TEST_REQUIRE", require)
		e := &endRecorder{TB: t}
		if RequireDocker(e); !strings.HasPrefix(e.said, want) || !strings.Contains(e.said, "cannot reach the Docker daemon") {
			t.Errorf("REDLOCK_TEST_REQUIRE=%q: %s", require, e.said)
		}
	}
}

// shortPlan has each fault once, and few containers.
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

// This test plays a plan in which containers are killed, frozen, disconnected and flushed.
func TestTier(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	RequireDocker(t)
	t.Parallel()
	floors := check.Tally{Holds: 20, Contended: 5, Renewed: 1, Writes: 5,
		Faults: map[fault.Kind]int{fault.KillEmpty: 1, fault.Pause: 1, fault.Cut: 1, fault.Flush: 1}}
	cfg := chaos.Config{Tier: chaos.Docker, Plan: seeds.Some(shortPlan, ""), Work: chaos.Exclusive, Dir: chaos.Dir(t), Floors: floors}
	must(t, chaos.RunInTest(t, cfg).Err())
}
