// Package test checks the settings in ../compose.yaml and ../compose-cluster.yaml, and runs both with Docker Compose.
// It also runs the servers of compose.yaml with ory/dockertest, as an application's tests might.
package test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ory/dockertest/v4"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"go.yaml.in/yaml/v4"

	"github.com/quorumlock/redlock/chaos/docker"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	composeFile = "../compose.yaml"
	hangTimeout = time.Minute
)

func init() { logging.Disable() } // Suppress go-redis logs about unreachable nodes.

type service struct {
	Image, Restart          string
	Command, Ports, Volumes []string
	Healthcheck             struct {
		Test              []string
		Interval, Timeout time.Duration
		Retries           int
	}
}

// mustReadServices returns the five services in the Compose file, and fails the test on unknown fields.
func mustReadServices(t *testing.T) map[string]service {
	var c struct {
		Master   service `yaml:"x-master"`
		Services map[string]service
		Volumes  map[string]any
	}
	text, err := os.ReadFile(composeFile)
	decoder := yaml.NewDecoder(strings.NewReader(string(text)))
	decoder.KnownFields(true)
	require.NoError(t, errors.Join(err, decoder.Decode(&c)))
	if len(c.Services) != 5 || len(c.Volumes) != 5 {
		t.Fatalf("%d services, %d volumes, want 5", len(c.Services), len(c.Volumes))
	}
	return c.Services
}

// The Compose file defines five independent masters with the settings that locks need.
func TestComposeFile(t *testing.T) {
	for name, s := range mustReadServices(t) {
		n := strings.TrimPrefix(name, "master-")
		command := strings.Join(s.Command, " ")
		health := s.Healthcheck
		for requirement, ok := range map[string]bool{
			"a separate port on loopback":  slices.Equal(s.Ports, []string{"127.0.0.1:${REDLOCK_PORTS:-700}" + n + ":6379"}),
			"a separate volume":            slices.Equal(s.Volumes, []string{name + ":/data"}),
			"a configurable image":         s.Image == "${REDLOCK_IMAGE:-"+docker.LocalImage+"}",
			"no eviction":                  strings.Contains(command, "--maxmemory-policy noeviction") && slices.Contains(s.Command, "--maxmemory"),
			"AOF persistence":              strings.Contains(command, "--appendonly yes --appendfsync everysec"),
			"no replication":               !strings.Contains(command, "--replicaof"),
			"a command of flags only":      strings.HasPrefix(command, "-"),
			"a restart policy":             s.Restart == "unless-stopped",
			"a health check without shell": slices.Equal(health.Test, []string{"CMD", "redis-cli", "-e", "ping"}),
			"health check limits":          health.Timeout > 0 && health.Interval > 0 && health.Retries > 0,
		} {
			if !ok {
				t.Errorf("%s: requirement not met: %s: %+v", name, requirement, s)
			}
		}
	}
}

// mustRunCompose runs docker compose, or else docker-compose, with a project name that is unique to this process.
func mustRunCompose(t *testing.T, file string, args ...string) string {
	command := []string{"docker", "compose"}
	if exec.Command("docker", "compose", "version").Run() != nil {
		if _, err := exec.LookPath("docker-compose"); err != nil {
			docker.Missing(t, "neither docker compose nor docker-compose is installed")
		}
		command = []string{"docker-compose"}
	}
	command = append(command, "-p", fmt.Sprint("redlock-test-", os.Getpid()), "-f", file)
	ctx, cancel := context.WithTimeout(context.Background(), 5*hangTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, command[0], append(command[1:], args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v %v: %v: %s", command, args, err, out)
	}
	return string(out)
}

// The masters start, pass their health checks and grant locks. Docker restarts a master that exits, and that master
// votes again after its quarantine.
func TestComposeUp(t *testing.T) {
	docker.RequireDocker(t)
	image, imageErr := docker.EnsureImage(t.Context())
	port, err := docker.FreePorts(5)
	require.NoError(t, errors.Join(imageErr, err))
	t.Setenv("REDLOCK_IMAGE", image)
	t.Setenv("REDLOCK_PORTS", fmt.Sprint(port/10))
	mustRunCompose(t, composeFile, "config", "-q")
	defer mustRunCompose(t, composeFile, "down", "-v")
	mustRunCompose(t, composeFile, "up", "-d")
	require.Eventually(t, hangTimeout, "all masters are healthy", func() bool {
		return strings.Count(mustRunCompose(t, composeFile, "ps"), "(healthy)") == 5
	})

	var urls []string
	for i := range 5 {
		urls = append(urls, fmt.Sprint("redis://127.0.0.1:", port+i))
	}
	locker := mustOpenAndBootstrap(t, urls)
	ctx := t.Context()
	first := redis.NewClient(&redis.Options{Addr: fmt.Sprint("127.0.0.1:", port)})
	defer first.Close()
	firstMasterVotes := func() bool {
		lock, err := locker.Lock(ctx, "job", redlock.Wait(hangTimeout))
		require.NoError(t, err)
		defer func() { require.NoError(t, lock.Unlock(ctx)) }()
		time.Sleep(50 * time.Millisecond) // Lock does not wait for the slowest node.
		return first.Get(ctx, lock.Name()).Val() == lock.Value()
	}
	require.Eventually(t, hangTimeout, "the master votes", firstMasterVotes)
	first.ShutdownNoSave(ctx) // Unlike docker stop, this triggers the restart policy.
	require.Eventually(t, hangTimeout, "the master is back, and votes", firstMasterVotes)
}

// mustOpen returns a Locker that is closed when the test ends.
func mustOpen(t *testing.T, urls []string) *redlock.Locker {
	locker, err := redlock.Open(urls, redlock.WithTTL(4*time.Second), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	return locker
}

// mustOpenAndBootstrap is like mustOpen, and also bootstraps the masters, which may still be starting.
func mustOpenAndBootstrap(t *testing.T, urls []string) *redlock.Locker {
	locker := mustOpen(t, urls)
	var err error
	require.Eventually(t, hangTimeout, "a majority answers", func() bool {
		err = locker.Bootstrap(t.Context())
		return !errors.Is(err, redlock.ErrNoQuorum)
	})
	require.NoError(t, err)
	return locker
}

// mustStartMasters starts the masters of the Compose file with dockertest. It returns their URLs and a function that
// kills one of them.
func mustStartMasters(t *testing.T) (urls []string, kill func(i int) error) {
	t.Helper()
	docker.RequireDocker(t)
	image, imageErr := docker.EnsureImage(t.Context())
	pool := dockertest.NewPoolT(t, "")
	host, err := os.Hostname()
	require.NoError(t, errors.Join(imageErr, err))
	name, tag, _ := strings.Cut(image, ":")
	// With these labels, the next run of chaos/docker removes the containers that a killed test left behind.
	labels := map[string]string{
		"io.quorumlock.redlock.fleet": "dockertest", "io.quorumlock.redlock.host": host, "io.quorumlock.redlock.pid": strconv.Itoa(os.Getpid()),
	}
	var ids []string
	for _, master := range mustReadServices(t) {
		r := pool.RunT(t, name,
			dockertest.WithTag(tag), dockertest.WithCmd(master.Command), dockertest.WithLabels(labels), dockertest.WithoutReuse())
		ids = append(ids, r.ID())
		urls = append(urls, "redis://"+r.GetHostPort("6379/tcp"))
	}
	return urls, func(i int) error { return exec.CommandContext(t.Context(), "docker", "kill", ids[i]).Run() }
}

// A master is killed after it grants a lock but before its reply arrives. The lock is still acquired and exclusive, and
// the next holder gets a larger fencing token.
func TestKillInMidAcquire(t *testing.T) {
	urls, kill := mustStartMasters(t)
	proxies, err := redlocktest.Before(urls)
	require.NoError(t, err)
	defer proxies.Close()
	a := mustOpenAndBootstrap(t, proxies.URLs())
	b := mustOpen(t, proxies.URLs())
	ctx := t.Context()
	var dying atomic.Bool
	killed := make(chan error, 1)
	for i, n := range proxies.Nodes() {
		n.Tap(func(c redlocktest.Command) redlocktest.Action {
			op, _, ok := wire.ValuesInCommand(c.Args())
			if !ok || op != protocol.OpAcquire || c.Point != redlocktest.BeforeReply || dying.Swap(true) {
				return redlocktest.Action{}
			}
			killed <- kill(i)
			return redlocktest.Action{Fate: redlocktest.Reset}
		})
	}
	first, err := a.Lock(ctx, "job", redlock.Wait(hangTimeout))
	require.NoError(t, err)
	require.Eventually(t, hangTimeout, "a master is killed", func() bool { return len(killed) > 0 })
	if _, err := b.Lock(ctx, "job", redlock.Wait(time.Second)); err == nil {
		t.Fatal("a second client acquired the held lock")
	}
	require.NoError(t, errors.Join(<-killed, first.Unlock(ctx)))
	next, err := b.Lock(ctx, "job", redlock.Wait(hangTimeout))
	require.NoError(t, err)
	if next.Token() <= first.Token() {
		t.Errorf("got token %d, want more than the previous token %d", next.Token(), first.Token())
	}
}
