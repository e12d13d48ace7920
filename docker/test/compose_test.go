// Package compose_test tests the compose file, as text and running.
package compose_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"gopkg.in/yaml.v3"

	"github.com/quorumlock/redlock/chaos/docker"
	"github.com/quorumlock/redlock/redlock"
)

const (
	file  = "compose.yaml"
	guard = time.Minute // there for hangs
)

// file's text has these fields and no others.
type compose struct {
	Master   service            `yaml:"x-master"`
	Services map[string]service `yaml:"services"`
	Volumes  map[string]any     `yaml:"volumes"`
}

type service struct {
	Image       string   `yaml:"image"`
	Command     []string `yaml:"command"`
	Restart     string   `yaml:"restart"`
	Ports       []string `yaml:"ports"`
	Volumes     []string `yaml:"volumes"`
	Healthcheck struct {
		Test     []string      `yaml:"test"`
		Interval time.Duration `yaml:"interval"`
		Timeout  time.Duration `yaml:"timeout"`
		Retries  int           `yaml:"retries"`
	} `yaml:"healthcheck"`
}

func read(t *testing.T) compose {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var c compose
	decoder := yaml.NewDecoder(f)
	decoder.KnownFields(true)
	if err := decoder.Decode(&c); err != nil {
		t.Fatal(err)
	}
	return c
}

// flag returns what follows a flag of the command, or "".
func (s service) flag(name string) string {
	if i := slices.Index(s.Command, name); i >= 0 && i+1 < len(s.Command) {
		return s.Command[i+1]
	}
	return ""
}

// TestFile: five masters that share nothing, each as the rules of a lock
// service want it.
func TestFile(t *testing.T) {
	c := read(t)
	if len(c.Services) != 5 || len(c.Volumes) != 5 {
		t.Errorf("%d services, %d volumes, want 5", len(c.Services), len(c.Volumes))
	}
	for i := range 5 {
		name := fmt.Sprintf("master-%d", i+1)
		s, ok := c.Services[name]
		if !ok {
			t.Errorf("no %s", name)
			continue
		}
		for what, ok := range map[string]bool{
			"a port of its own, on loopback": slices.Equal(s.Ports, []string{fmt.Sprintf("127.0.0.1:${REDLOCK_PORTS:-700}%d:6379", i+1)}),
			"a volume of its own":            slices.Equal(s.Volumes, []string{name + ":/data"}),
			"the image by a variable":        s.Image == "${REDLOCK_IMAGE:-"+docker.LocalImage+"}",
			"no eviction":                    s.flag("--maxmemory-policy") == "noeviction" && s.flag("--maxmemory") != "",
			"persistence by choice":          s.flag("--appendonly") == "yes" && s.flag("--appendfsync") == "everysec",
			"independence":                   !slices.Contains(s.Command, "--replicaof"),
			"flags for any image":            strings.HasPrefix(s.Command[0], "-"),
			"a restart policy":               s.Restart == "unless-stopped",
			"a health check without shell":   slices.Equal(s.Healthcheck.Test, []string{"CMD", "redis-cli", "-e", "ping"}),
			"a health check that ends":       s.Healthcheck.Timeout > 0 && s.Healthcheck.Interval > 0 && s.Healthcheck.Retries > 0,
		} {
			if !ok {
				t.Errorf("%s lacks %s: %+v", name, what, s)
			}
		}
		if _, ok := c.Volumes[name]; !ok {
			t.Errorf("no volume %s", name)
		}
	}
}

// quiet keeps what go-redis has to say about dead nodes out of the output.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

func init() { redis.SetLogger(quiet{}) }

// project is the compose file under a name and on ports of its own.
type project struct {
	command []string
	env     []string
	ports   int // its masters' but for the last digit
}

// newProject takes docker compose, or else docker-compose.
func newProject(t *testing.T) project {
	t.Helper()
	docker.RequireDocker(t)
	p := project{ports: freePorts(t)}
	switch {
	case exec.Command("docker", "compose", "version").Run() == nil:
		p.command = []string{"docker", "compose"}
	case exec.Command("docker-compose", "version").Run() == nil:
		p.command = []string{"docker-compose"}
	default:
		docker.Missing(t, "neither docker compose nor docker-compose is here")
	}
	image, err := docker.EnsureImage(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	p.command = append(p.command, "-p", fmt.Sprintf("redlock-test-%d", os.Getpid()), "-f", file)
	p.env = append(os.Environ(), "REDLOCK_IMAGE="+image, fmt.Sprintf("REDLOCK_PORTS=%d", p.ports))
	return p
}

func (p project) run(ctx context.Context, args ...string) (string, error) {
	args = append(p.command[1:len(p.command):len(p.command)], args...)
	cmd := exec.CommandContext(ctx, p.command[0], args...)
	cmd.Env = p.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return string(out), err
}

// freePorts finds five in a row, below the range of outgoing connections and
// apart from those of the other tests.
func freePorts(t *testing.T) int {
	t.Helper()
next:
	for range 50 {
		tens := 1200 + rand.IntN(200)
		for i := 1; i <= 5; i++ {
			l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d%d", tens, i))
			if err != nil {
				continue next
			}
			_ = l.Close()
		}
		return tens
	}
	t.Fatal("no five free ports in a row")
	return 0
}

// TestUp brings the masters up, waits until Docker calls them healthy, and takes
// a lock on them; a killed one comes back by itself, and votes after its quarantine.
func TestUp(t *testing.T) {
	p := newProject(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*guard)
	defer cancel()
	if _, err := p.run(ctx, "config", "-q"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := p.run(context.Background(), "down", "-v"); err != nil {
			t.Error(err)
		}
	})
	if _, err := p.run(ctx, "up", "-d"); err != nil {
		t.Fatal(err)
	}
	p.awaitHealthy(t, ctx)

	var urls []string
	for i := 1; i <= 5; i++ {
		urls = append(urls, fmt.Sprintf("redis://127.0.0.1:%d%d", p.ports, i))
	}
	l, err := redlock.Open(urls, redlock.WithTTL(2*time.Second), redlock.WithNodeTimeout(450*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for err = l.Bootstrap(ctx); errors.Is(err, redlock.ErrNoQuorum); err = l.Bootstrap(ctx) {
		time.Sleep(50 * time.Millisecond) // a busy machine may keep a node from answering
	}
	if err != nil {
		t.Fatal(err)
	}
	lockAndUnlock(t, l, "lock:first")

	first := redis.NewClient(&redis.Options{Addr: strings.TrimPrefix(urls[0], "redis://")})
	defer first.Close()
	first.ShutdownNoSave(ctx) // not our doing, for Docker
	lockAndUnlock(t, l, "lock:meanwhile")
	eventually(t, "the master is back, and votes", func() bool {
		k, err := l.Lock(ctx, "lock:all")
		if err != nil {
			t.Fatal(err)
		}
		defer k.Unlock(ctx)
		time.Sleep(50 * time.Millisecond) // a win does not wait for the slowest
		return first.Get(ctx, k.Name()).Val() == k.Value()
	})
}

func (p project) awaitHealthy(t *testing.T, ctx context.Context) {
	t.Helper()
	eventually(t, "all are healthy", func() bool {
		table, err := p.run(ctx, "ps")
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(table, "(healthy)") == 5
	})
}

func lockAndUnlock(t *testing.T, l *redlock.Locker, name string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), guard)
	defer cancel()
	k, err := l.Lock(ctx, name)
	if err != nil {
		t.Fatalf("Lock %s: %v", name, err)
	}
	if err := k.Unlock(ctx); err != nil {
		t.Fatalf("Unlock %s: %v", name, err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(guard); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never happened: %s", what)
		}
	}
}
