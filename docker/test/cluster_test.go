package test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"go.yaml.in/yaml/v4"

	"github.com/quorumlock/redlock/chaos/docker"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

const clusterFile = "../compose-cluster.yaml"

// Six servers have the settings that locks need, and the same ports inside and outside their network.
func TestClusterFile(t *testing.T) {
	var c struct {
		Services map[string]struct {
			Image, Restart                      string
			Entrypoint, Command, Ports, Volumes []string
			Network                             string `yaml:"network_mode"`
			Healthcheck                         struct{ Test []string }
		}
	}
	text, err := os.ReadFile(clusterFile)
	require.NoError(t, errors.Join(err, yaml.NewDecoder(bytes.NewReader(text)).Decode(&c)))
	for i := 1; i <= 6; i++ {
		name := fmt.Sprint("server-", i)
		port := fmt.Sprint("${REDLOCK_PORTS:-710}", i)
		s := c.Services[name]
		flags := strings.Join(s.Entrypoint, " ")
		for requirement, ok := range map[string]bool{
			"a separate port":              slices.Equal(s.Command, []string{"--port", port}),
			"the same port on loopback":    slices.Contains(c.Services["network"].Ports, "127.0.0.1:"+port+":"+port),
			"the common network":           s.Network == "service:network",
			"cluster membership":           slices.Contains(c.Services["create"].Command, "127.0.0.1:"+port),
			"a separate volume":            slices.Equal(s.Volumes, []string{name + ":/data"}),
			"a configurable image":         s.Image == "${REDLOCK_IMAGE:-"+docker.LocalImage+"}",
			"no eviction":                  strings.Contains(flags, "--maxmemory-policy noeviction"),
			"available with a shard down":  strings.Contains(flags, "--cluster-require-full-coverage no"),
			"a restart policy":             s.Restart == "unless-stopped",
			"a health check without shell": slices.Equal(s.Healthcheck.Test, []string{"CMD", "redis-cli", "-p", port, "-e", "ping"}),
		} {
			if !ok {
				t.Errorf("%s: requirement not met: %s: %+v", name, requirement, s)
			}
		}
	}
}

// The entrypoint passes cluster-bus-port-protected-mode only to a server that recognizes it.
func TestClusterEntrypoint(t *testing.T) {
	var c struct {
		Server struct{ Entrypoint []string } `yaml:"x-server"`
	}
	text, err := os.ReadFile(clusterFile)
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(bytes.ReplaceAll(text, []byte("$$"), []byte("$")), &c))
	entrypoint := c.Server.Entrypoint
	flags := entrypoint[slices.Index(entrypoint, "--cluster-enabled"):]

	// The fake server prints its arguments, or fails with $COMPLAINT if the setting has an invalid value.
	const fakeServer = `#!/bin/sh
case "$*" in
	*--cluster-bus-port-protected-mode\ invalid*) echo "$COMPLAINT" >&2; exit 1 ;;
esac
printf '%s\n' "$@"`
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "redis-server"), []byte(fakeServer), 0o700))

	for complaint, added := range map[string][]string{
		"Bad directive or wrong number of arguments": nil,
		"Module Configuration detected":              nil,
		"argument must be 'yes' or 'no'":             {"--cluster-bus-port-protected-mode", "no"},
	} {
		cmd := exec.CommandContext(t.Context(), entrypoint[0], entrypoint[1:]...)
		cmd.Env = []string{"PATH=" + dir, "COMPLAINT=" + complaint}
		output, err := cmd.CombinedOutput()
		require.NoError(t, err)
		want := strings.Join(slices.Concat(flags, added), "\n") + "\n"
		require.Equal(t, "arguments after "+complaint, string(output), want)
	}
}

// The cluster forms automatically, and the host can acquire locks through one URL. When a master is killed, its replica
// takes over and a held lock survives.
func TestClusterUp(t *testing.T) {
	docker.RequireDocker(t)
	image, imageErr := docker.EnsureImage(t.Context())
	port, err := docker.FreePorts(6)
	require.NoError(t, errors.Join(imageErr, err))
	t.Setenv("REDLOCK_IMAGE", image)
	t.Setenv("REDLOCK_PORTS", fmt.Sprint(port/10))
	defer mustRunCompose(t, clusterFile, "down", "-v")
	mustRunCompose(t, clusterFile, "up", "-d")

	ctx := t.Context()
	var servers []*redis.Client
	for i := range 6 {
		server := redis.NewClient(&redis.Options{Addr: fmt.Sprint("127.0.0.1:", port+i)})
		defer server.Close()
		servers = append(servers, server)
	}
	serversReporting := func(text string) (n int) {
		for _, server := range servers {
			reply := server.Info(ctx, "replication").Val() + server.ClusterInfo(ctx).Val()
			if strings.Contains(reply, text) {
				n++
			}
		}
		return n
	}
	require.Eventually(t, hangTimeout, "the cluster has formed", func() bool {
		return serversReporting("cluster_state:ok") == 6 && serversReporting("master_link_status:up") == 3
	})

	urls := []string{fmt.Sprintf("redis+cluster://127.0.0.1:%d?addr=127.0.0.1:%d", port, port+1)}
	first, err := mustOpenAndBootstrap(t, urls).Lock(ctx, "job", redlock.Wait(hangTimeout))
	require.NoError(t, err)
	mustRunCompose(t, clusterFile, "kill", "server-1")
	require.Eventually(t, hangTimeout, "a replica has taken over", func() bool {
		return serversReporting("role:master") == 3 && serversReporting("role:slave") == 2
	})

	other := mustOpen(t, urls)
	if _, err := other.Lock(ctx, "job", redlock.Wait(time.Second)); err == nil {
		t.Fatal("a second client acquired the held lock")
	}
	require.NoError(t, first.Unlock(ctx))
	next, err := other.Lock(ctx, "job", redlock.Wait(hangTimeout))
	require.NoError(t, err)
	if next.Token() <= first.Token() {
		t.Errorf("got token %d, want more than the previous token %d", next.Token(), first.Token())
	}
}
