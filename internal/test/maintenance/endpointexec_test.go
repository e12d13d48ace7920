package maintenance_test

import (
	"bufio"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/endpointtest"
	"github.com/quorumlock/redlock/internal/test/require"
)

// This file tests the flags that the stricter setup in docs/servers.md gives for redlock exec.

// job is a run of redlock exec whose command exits immediately on SIGTERM.
type job struct{ exited chan struct{} }

// startJob returns when the job has acquired its lock.
func startJob(t *testing.T, binary string, endpoint router, name string, flags []string) job {
	args := slices.Concat(
		[]string{"exec", "--nodes", "redis://" + endpoint.Addr(), "--prefix", "lock:", "--name", name, "--wait", "10s"},
		flags,
		[]string{"--", "sh", "-c", "echo; exec sleep 120"},
	)
	command := exec.CommandContext(t.Context(), binary, args...)
	output, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	_, err = bufio.NewReader(output).ReadString('\n')
	j := job{exited: make(chan struct{})}
	go func() {
		defer close(j.exited)
		_ = command.Wait()
	}()
	t.Cleanup(func() { <-j.exited })
	require.NoError(t, err)
	return j
}

func (j job) isRunning() bool {
	select {
	case <-j.exited:
		return false
	default:
		return true
	}
}

func TestStrictEndpointSetupWithExec(t *testing.T) {
	skipUnlessLong(t)
	binary := filepath.Join(t.TempDir(), "redlock")
	build := exec.Command("go", "build", "-buildvcs=false", "-o", binary, "github.com/quorumlock/redlock/cmd/redlock")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	type variant struct {
		overlaps func(f *strictFixture, binary string, flags []string) bool
		flags    []string
		want     bool
	}
	documented := []string{"--ttl", "20s", "--grace", "10s"}
	runConcurrently(t, map[string]variant{
		"late grant":                           {overlapsAfterLateGrant, documented, false},
		"late renewal":                         {overlapsAfterLateRenewal, documented, false},
		"control: late grant, default grace":   {overlapsAfterLateGrant, []string{"--ttl", "20s"}, true},
		"control: late renewal, default flags": {overlapsAfterLateRenewal, nil, true},
	}, func(t *testing.T, v variant) {
		f := startStrict(t, strictSetup())
		f.addReplacement()
		require.Equal(t, "whether the lock has two holders", v.overlaps(f, binary, v.flags), v.want)
	})
}

// overlapsAfterLateGrant starts a job on the old master six seconds after the promotion. It reports whether the job is
// still running when the new master grants the same lock.
func overlapsAfterLateGrant(f *strictFixture, binary string, flags []string) bool {
	f.promoteWithReplacement()
	f.switchAndDisconnect(f.challengerEndpoint)
	challenger := f.open(f.challengerEndpoint)
	_, err := challenger.TryLock(f.t.Context(), "free") // This starts the quarantine.
	require.Equal(f.t, "whether the new master is quarantined", err != nil, true)
	time.Sleep(6 * time.Second)
	j := startJob(f.t, binary, f.incumbentEndpoint, "job", flags)
	f.links[1].Cut()
	f.mustLock(challenger, "job")
	return j.isRunning()
}

// overlapsAfterLateRenewal makes a job miss a renewal, and then renew on the new master. It reports whether the old
// master grants the same lock.
func overlapsAfterLateRenewal(f *strictFixture, binary string, flags []string) bool {
	j := startJob(f.t, binary, f.challengerEndpoint, renewedName, flags)
	f.challengerEndpoint.RouteTo(endpointtest.Nowhere)
	f.challengerEndpoint.CloseConnections()
	f.startIncumbent(f.incumbent, strictTTL)
	time.Sleep(5 * time.Second)

	f.promoteWithReplacement()
	f.switchAndDisconnect(f.challengerEndpoint)
	time.Sleep(6 * time.Second)
	f.links[1].Cut()
	time.Sleep(strictTTL)
	if !j.isRunning() {
		f.t.Fatal("the new master did not renew the lock, so the test shows nothing")
	}
	return slices.ContainsFunc(f.holds(), func(h hold) bool { return h.Name == renewedName })
}
