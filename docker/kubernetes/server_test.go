package kubernetes_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	corev1 "k8s.io/api/core/v1"

	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

const (
	password = "correct-horse"
	// hangLimit is how long a test waits for something that normally takes milliseconds.
	hangLimit = 20 * time.Second
)

// mustReadACLFile returns the ACL file from the manifest's header comment, with the password filled in.
func mustReadACLFile(t *testing.T) string {
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(password)))
	text := strings.Replace(mustReadManifest(t).text, `$(printf %s "$PASSWORD" | sha256sum | cut -d' ' -f1)`, hash, 1)
	list := regexp.MustCompile(`(?m)^#   user .*\n`).FindAllString(text, -1)
	if len(list) != 3 {
		t.Fatalf("got ACL users %q, want three", list)
	}
	return strings.ReplaceAll(strings.Join(list, ""), "#   user ", "user ")
}

// master is a local server with the manifest's arguments and ACL file.
type master struct {
	container corev1.Container
	dir       string
	addr      string
	port      string
	process   *exec.Cmd
}

// mustStartMaster starts a master, and waits until its startup probe succeeds.
func mustStartMaster(t *testing.T) *master {
	for _, program := range []string{"redis-server", "redis-cli"} {
		if _, err := exec.LookPath(program); err != nil {
			if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "redis") {
				t.Fatal(err)
			}
			t.Skip(err)
		}
	}
	addr, reservation, err := ports.Reserve()
	require.NoError(t, err)
	t.Cleanup(func() { _ = reservation.Close() })
	m := &master{
		container: mustReadManifest(t).masters.Spec.Template.Spec.Containers[0],
		dir:       t.TempDir(),
		addr:      addr,
		port:      strings.TrimPrefix(addr, "127.0.0.1:"),
	}
	require.NoError(t, os.WriteFile(filepath.Join(m.dir, "users.acl"), []byte("\n"+mustReadACLFile(t)), 0o600))
	m.mustStart(t)
	m.waitForStartupProbe(t)
	return m
}

// mustStart starts the server process, which is killed when the test ends.
func (m *master) mustStart(t *testing.T) {
	process := exec.Command(m.container.Command[0])
	for _, arg := range m.container.Args {
		process.Args = append(process.Args, strings.NewReplacer("/data", m.dir, "/etc/redis", m.dir).Replace(arg))
	}
	// The ACL file must also load with the default of Redis 6.2, where a new user has access to all channels.
	process.Args = append(process.Args, "--acl-pubsub-default", "allchannels")
	process.Args = append(process.Args, "--bind", "127.0.0.1", "--port", m.port)
	require.NoError(t, process.Start())
	t.Cleanup(func() {
		_ = process.Process.Kill()
		_ = process.Wait()
	})
	m.process = process
}

// mustStop shuts the server down gracefully, so that it writes its append-only file completely.
func (m *master) mustStop(t *testing.T) {
	require.NoError(t, m.process.Process.Signal(os.Interrupt))
	require.NoError(t, m.process.Wait())
}

// probe runs the command of a probe against the server. The error includes the command's output.
func (m *master) probe(probe *corev1.Probe) error {
	command := probe.Exec.Command
	args := slices.Concat([]string{"-h", "127.0.0.1", "-p", m.port}, command[1:])
	output, err := exec.Command(command[0], args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
}

func (m *master) waitForStartupProbe(t *testing.T) {
	require.EventuallyNoError(t, hangLimit, func() error { return m.probe(m.container.StartupProbe) })
}

// client returns a client with the given credentials.
func (m *master) client(t *testing.T, user, password string) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: m.addr, Username: user, Password: password})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// mustBootstrap returns a Locker for the "locks" user that can acquire locks immediately.
func (m *master) mustBootstrap(t *testing.T) *redlock.Locker {
	locker, err := redlock.Open([]string{"redis://locks:" + password + "@" + m.addr},
		redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(450*time.Millisecond))
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	// Bootstrap may time out on a busy machine.
	for err = locker.Bootstrap(t.Context()); err != nil; err = locker.Bootstrap(t.Context()) {
		if !strings.Contains(err.Error(), "no answer") {
			t.Fatal(err)
		}
	}
	return locker
}

// The "locks" user can acquire locks, the "probe" user can only PING, and the default user cannot log in.
func TestServerEnforcesACL(t *testing.T) {
	m := mustStartMaster(t)
	ctx := t.Context()
	require.ErrorContains(t, m.client(t, "", "").Get(ctx, "lock:a").Err(), "NOAUTH")
	require.ErrorContains(t, m.client(t, "default", password).Get(ctx, "lock:a").Err(), "WRONGPASS")
	prober := m.client(t, "probe", "anything")
	require.ErrorContains(t, prober.Get(ctx, "lock:a").Err(), "NOPERM")
	require.ErrorContains(t, prober.Info(ctx).Err(), "NOPERM")
	require.ErrorContains(t, prober.FlushAll(ctx).Err(), "NOPERM")

	lock, err := m.mustBootstrap(t).Lock(ctx, "a", redlock.Wait(hangLimit))
	require.NoError(t, err)
	require.NoError(t, lock.Unlock(ctx))
}

// Every probe succeeds on a running server, and fails on a stopped one.
func TestProbes(t *testing.T) {
	m := mustStartMaster(t)
	probes := []*corev1.Probe{m.container.StartupProbe, m.container.ReadinessProbe, m.container.LivenessProbe}
	for _, probe := range probes {
		require.NoError(t, m.probe(probe))
	}
	m.mustStop(t)
	for _, probe := range probes {
		require.ErrorContains(t, m.probe(probe), "Could not connect")
	}
}

// On most server versions, this test fails if the ACL file restricts the default user.
func TestLeaseSurvivesRestart(t *testing.T) {
	m := mustStartMaster(t)
	locker := m.mustBootstrap(t)
	lease, err := locker.Lock(t.Context(), "a", redlock.Lease(time.Hour), redlock.Wait(hangLimit))
	require.NoError(t, err)
	_, err = lease.Detach()
	require.NoError(t, err)
	require.NoError(t, locker.Close())
	value, err := m.client(t, "locks", password).Get(t.Context(), "lock:a").Result()
	require.NoError(t, err)

	m.mustStop(t)
	m.mustStart(t)
	m.waitForStartupProbe(t)
	require.Equal(t, "the lease after the restart", m.client(t, "locks", password).Get(t.Context(), "lock:a").Val(), value)
}

// The "locks" user has exactly the permissions in docs/servers.md, each of which is tested elsewhere, and the one that
// doctor needs.
func TestPermissionsMatchDocs(t *testing.T) {
	docs, err := os.ReadFile("../../docs/servers.md")
	require.NoError(t, err)
	permissions := regexp.MustCompile(`resetchannels ~lock:\* .*\+\w+`).FindString(string(docs))
	if permissions == "" || !strings.HasSuffix(mustReadACLFile(t), " "+permissions+" +acl|dryrun\n") {
		t.Errorf("the user is not given exactly %q and +acl|dryrun", permissions)
	}
}
