package main

import (
	"maps"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// assertBenchSucceeds runs a short benchmark, which must succeed on all nodes and without a warning.
func assertBenchSucceeds(t *testing.T, flags ...string) {
	t.Helper()
	args := []string{"bench", "--each=1ms", "--ttl", clitest.SlowTTL.String(), "--node-timeout", clitest.SlowTimeout.String()}
	status, stdout, stderr := runInProcess(append(args, flags...)...)
	if status != cli.ExitOK || stderr != "" || strings.Contains(stdout, `"error"`) {
		t.Errorf("exit status %d:\n%s%s", status, stdout, stderr)
	}
}

// mustDumpKeys returns the serialized value of every key on a server.
func mustDumpKeys(t *testing.T, server *redlocktest.Node) map[string]string {
	t.Helper()
	keys, err := server.Client().Keys(t.Context(), "*").Result()
	require.NoError(t, err)
	values := map[string]string{}
	for _, key := range keys {
		values[key] = server.Client().Dump(t.Context(), key).Val()
	}
	return values
}

func TestConcurrentBenchRunsLeaveTheFleetUnchanged(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	s := newScript(t, nil)
	s.run("nodes 3 processes")
	before := mustDumpKeys(t, s.Node(0))

	var runs sync.WaitGroup
	runs.Go(func() { assertBenchSucceeds(t, "--nodes", s.nodesFlag()) })
	runs.Go(func() { assertBenchSucceeds(t, "--nodes", s.Node(0).URL()) })
	runs.Go(func() { assertBenchSucceeds(t, "--nodes", s.nodesFlag(), "--best-effort") })
	runs.Wait()

	if after := mustDumpKeys(t, s.Node(0)); len(before) == 0 || !maps.Equal(before, after) {
		t.Errorf("keys before: %q\nkeys after: %q", before, after)
	}
}

// With the ACL rules from the docs, bench succeeds, is denied no key or channel, and leaves no keys behind. The strings
// "nodes 3 processes new" and "cluster 3" are script commands that start three real servers.
func TestBenchWithDocumentedACL(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	rules := regexp.MustCompile(`(?m)^ACL SETUSER locks .*\S`).FindAllString(clitest.ReadFile("../../docs/servers.md"), -1)
	if len(rules) != 2 {
		t.Fatalf("want one ACL for masters and one for a cluster, got %q", rules)
	}
	t.Run("masters", func(t *testing.T) { assertBenchWorksWithACL(t, "nodes 3 processes new", rules[0]) })
	t.Run("masters without SCAN", func(t *testing.T) { assertBenchWorksWithACL(t, "nodes 3 processes new", rules[0]+" -scan") })
	t.Run("cluster", func(t *testing.T) { assertBenchWorksWithACL(t, "cluster 3", rules[1]) })
}

// assertBenchWorksWithACL checks that a run is denied no key or channel, and leaves no key behind.
func assertBenchWorksWithACL(t *testing.T, startServers, rule string) {
	s := newScript(t, nil)
	s.run(startServers)
	s.run("node 123 " + rule)
	assertBenchSucceeds(t, "--prefix=lock:", "--nodes", strings.ReplaceAll(s.vars["nodes"], "://", "://locks:secret@"))
	for i := range 3 {
		if left := mustDumpKeys(t, s.server(i)); len(left) > 0 {
			t.Errorf("server %d still has %q", i+1, left)
		}
		denials, err := s.server(i).Client().ACLLog(t.Context(), 100).Result()
		require.NoError(t, err)
		for _, denial := range denials {
			// The library tries optional commands, such as MGET.
			if denial.Reason != "command" {
				t.Errorf("server %d denied the %s %s", i+1, denial.Reason, denial.Object)
			}
		}
	}
}

func TestBenchLocalOverridesTheEnvironmentAndRemovesItsServers(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	redlocktest.RequireServer(t)
	dir := shortdir.New(t)
	env := []string{"TMPDIR=" + dir, "REDLOCK_NODES=unix://" + dir + "/missing"}
	status, stdout, stderr := newScript(t, nil).runRedlock(env, strings.Fields("bench --local --each 1ms --ttl 30s --node-timeout 3s"))
	if status != cli.ExitOK {
		t.Fatalf("exit status %d: %s", status, stderr)
	}
	clitest.AssertMatches(t, stdout, `"source": "local"`, `On 5 local nodes`)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	if len(left) > 0 {
		t.Errorf("files left behind: %v", left)
	}
}

func TestBenchOnMiniredis(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	assertBenchSucceeds(t, "--nodes", "redis://"+miniredis.RunT(t).Addr())
}

func TestBenchStaysBelowMaxClients(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	s := newScript(t, nil)
	s.run("nodes 1 processes new")
	s.run("node 1 CONFIG SET maxclients 30")
	admin := s.Node(0).Client()
	if !strings.Contains(admin.Info(t.Context(), "clients").Val(), "maxclients") {
		t.Skip("this server does not report its limit")
	}
	assertBenchSucceeds(t, "--nodes", s.nodesFlag())
	clitest.AssertMatches(t, admin.Info(t.Context(), "stats").Val(), `rejected_connections:0`)
}
