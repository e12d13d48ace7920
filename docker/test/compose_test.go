// Package test tests ../compose.yaml: as text, run by Compose, and run by ory/dockertest,
// as the database of many a service is in its tests. It tests ../compose-cluster.yaml in the first two ways.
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

	"github.com/ory/dockertest/v3"
	dc "github.com/ory/dockertest/v3/docker"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"gopkg.in/yaml.v3"

	"github.com/quorumlock/redlock/chaos/docker"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	file  = "../compose.yaml"
	guard = time.Minute // there for hangs
)

func init() { logging.Disable() } // what go-redis has to say about dead nodes

type service struct {
	Image, Restart          string
	Command, Ports, Volumes []string
	Healthcheck             struct {
		Test              []string
		Interval, Timeout time.Duration
		Retries           int
	}
}

// services are the five of the file, which has the fields of service and no others.
func services(t *testing.T) map[string]service {
	var c struct {
		Master   service `yaml:"x-master"`
		Services map[string]service
		Volumes  map[string]any
	}
	text, err := os.ReadFile(file)
	decoder := yaml.NewDecoder(strings.NewReader(string(text)))
	decoder.KnownFields(true)
	require.NoError(t, errors.Join(err, decoder.Decode(&c)))
	if len(c.Services) != 5 || len(c.Volumes) != 5 {
		t.Fatalf("%d services, %d volumes, want 5", len(c.Services), len(c.Volumes))
	}
	return c.Services
}

// Five masters that share nothing, each as the rules of a lock service want it.
func TestFile(t *testing.T) {
	for name, s := range services(t) {
		n, command, health := strings.TrimPrefix(name, "master-"), strings.Join(s.Command, " "), s.Healthcheck
		for what, ok := range map[string]bool{
			"a port of its own, on loopback": slices.Equal(s.Ports, []string{"127.0.0.1:${REDLOCK_PORTS:-700}" + n + ":6379"}),
			"a volume of its own":            slices.Equal(s.Volumes, []string{name + ":/data"}),
			"the image by a variable":        s.Image == "${REDLOCK_IMAGE:-"+docker.LocalImage+"}",
			"no eviction":                    strings.Contains(command, "--maxmemory-policy noeviction") && slices.Contains(s.Command, "--maxmemory"),
			"persistence by choice":          strings.Contains(command, "--appendonly yes --appendfsync everysec"),
			"independence":                   !strings.Contains(command, "--replicaof"),
			"flags for any image":            strings.HasPrefix(command, "-"),
			"a restart policy":               s.Restart == "unless-stopped",
			"a health check without shell":   slices.Equal(health.Test, []string{"CMD", "redis-cli", "-e", "ping"}),
			"a health check that ends":       health.Timeout > 0 && health.Interval > 0 && health.Retries > 0,
		} {
			if !ok {
				t.Errorf("%s lacks %s: %+v", name, what, s)
			}
		}
	}
}

// compose runs docker compose, or else docker-compose, on a file and under a name of its own.
func compose(t *testing.T, file string, args ...string) string {
	command := []string{"docker", "compose"}
	if exec.Command("docker", "compose", "version").Run() != nil {
		if _, err := exec.LookPath("docker-compose"); err != nil {
			docker.Missing(t, "neither docker compose nor docker-compose is here")
		}
		command = []string{"docker-compose"}
	}
	command = append(command, "-p", fmt.Sprint("redlock-test-", os.Getpid()), "-f", file)
	ctx, cancel := context.WithTimeout(context.Background(), 5*guard)
	defer cancel()
	out, err := exec.CommandContext(ctx, command[0], append(command[1:], args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v %v: %v: %s", command, args, err, out)
	}
	return string(out)
}

// The masters come up, Docker calls them healthy, and they give locks; one that ends comes
// back by itself, and votes after its quarantine.
func TestUp(t *testing.T) {
	docker.RequireDocker(t)
	image, imageErr := docker.EnsureImage(t.Context())
	port, err := docker.FreePorts(5)
	require.NoError(t, errors.Join(imageErr, err))
	t.Setenv("REDLOCK_IMAGE", image)
	t.Setenv("REDLOCK_PORTS", fmt.Sprint(port/10))
	compose(t, file, "config", "-q")
	defer compose(t, file, "down", "-v")
	compose(t, file, "up", "-d")
	eventually(t, "all are healthy", func() bool { return strings.Count(compose(t, file, "ps"), "(healthy)") == 5 })

	var urls []string
	for i := range 5 {
		urls = append(urls, fmt.Sprint("redis://127.0.0.1:", port+i))
	}
	l, ctx := open(t, urls, true), t.Context()
	first := redis.NewClient(&redis.Options{Addr: fmt.Sprint("127.0.0.1:", port)})
	defer first.Close()
	votes := func() bool {
		k, err := l.Lock(ctx, "job", redlock.Wait(guard))
		require.NoError(t, err)
		defer func() { require.NoError(t, k.Unlock(ctx)) }()
		time.Sleep(50 * time.Millisecond) // a win does not wait for the slowest
		return first.Get(ctx, k.Name()).Val() == k.Value()
	}
	eventually(t, "the master votes", votes)
	first.ShutdownNoSave(ctx) // not our doing, for Docker
	eventually(t, "the master is back, and votes", votes)
}

// open is a Locker on masters that may still be starting.
func open(t *testing.T, urls []string, bootstrap bool) *redlock.Locker {
	l, err := redlock.Open(urls, redlock.WithTTL(4*time.Second), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	if bootstrap {
		eventually(t, "a majority answers", func() bool {
			err = l.Bootstrap(t.Context())
			return !errors.Is(err, redlock.ErrNoQuorum)
		})
		require.NoError(t, err)
	}
	return l
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(guard); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never happened: %s", what)
		}
	}
}

// masters starts those of the compose file, and returns their URLs and how to kill
// one.
func masters(t *testing.T) (urls []string, kill func(i int) error) {
	t.Helper()
	docker.RequireDocker(t)
	image, imageErr := docker.EnsureImage(t.Context())
	pool, poolErr := dockertest.NewPool("")
	host, err := os.Hostname()
	require.NoError(t, errors.Join(imageErr, poolErr, err))
	name, tag, _ := strings.Cut(image, ":")
	labels := map[string]string{ // by which the next run of chaos/docker removes what a killed test left
		"io.quorumlock.redlock.fleet": "dockertest", "io.quorumlock.redlock.host": host, "io.quorumlock.redlock.pid": strconv.Itoa(os.Getpid()),
	}
	var ids []string
	for _, master := range services(t) {
		r, err := pool.RunWithOptions(&dockertest.RunOptions{Repository: name, Tag: tag, Cmd: master.Command, Labels: labels})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, pool.Purge(r)) })
		ids, urls = append(ids, r.Container.ID), append(urls, "redis://"+r.GetHostPort("6379/tcp"))
	}
	return urls, func(i int) error {
		return pool.Client.KillContainer(dc.KillContainerOptions{ID: ids[i], Signal: dc.SIGKILL})
	}
}

// One of the masters dies when it has granted a lock and not yet replied. The lock is had all the
// same, by nobody else, and the next has a larger token.
func TestKillInMidAcquire(t *testing.T) {
	urls, kill := masters(t)
	proxies, err := redlocktest.Before(urls)
	require.NoError(t, err)
	defer proxies.Close()
	a, b, ctx := open(t, proxies.URLs(), true), open(t, proxies.URLs(), false), t.Context()
	var dying atomic.Bool
	killed := make(chan error, 1)
	for i, n := range proxies.Nodes() {
		n.Tap(func(c redlocktest.Command) redlocktest.Action {
			op, _, ok := node.Recognise(c.Args())
			if !ok || op != node.Acquire || c.Point != redlocktest.BeforeReply || dying.Swap(true) {
				return redlocktest.Action{}
			}
			killed <- kill(i)
			return redlocktest.Action{Fate: redlocktest.Reset}
		})
	}
	first, err := a.Lock(ctx, "job", redlock.Wait(guard))
	require.NoError(t, err)
	eventually(t, "a master is killed", func() bool { return len(killed) > 0 })
	if _, err := b.Lock(ctx, "job", redlock.Wait(time.Second)); err == nil {
		t.Fatal("two hold it")
	}
	require.NoError(t, errors.Join(<-killed, first.Unlock(ctx)))
	next, err := b.Lock(ctx, "job", redlock.Wait(guard))
	require.NoError(t, err)
	if next.Token() <= first.Token() {
		t.Errorf("token %d after %d", next.Token(), first.Token())
	}
}
