package docker

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// Linux retransmits lost packets after about 13, 27 and 54 s, even if their socket was closed gracefully. A request
// from the start of the partition would therefore arrive in the middle of watchTime.
const (
	partitionTime = 30 * time.Second
	watchTime     = time.Minute
)

// Calls that fail during a partition must have no effect after it: no lock may appear, and a delayed ForceUnlock must
// not delete a later holder's lock. The test needs containers because it depends on the kernel's TCP retransmissions.
func TestFailedCallsHaveNoEffectAfterAPartition(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this takes 100 s: set REDLOCK_TEST_LONG=1")
	}
	if runtime.GOOS != "linux" || os.Getuid() != 0 {
		Missing(t, "dropping the packets of a container requires root on Linux")
	}
	f := startFleet(t, "none", directAccess)
	ctx := t.Context()
	// Each call has its own Locker, so that it is written to a connection that still seems to work.
	lockClient := mustOpenLocker(t, f)
	leaseClient := mustOpenLocker(t, f)
	operator := mustOpenLocker(t, f)

	setPacketPolicy(t, f, "DROP")
	var calls sync.WaitGroup
	var errs [3]error
	calls.Go(func() { _, errs[0] = lockClient.TryLock(ctx, "lock") })
	calls.Go(func() { _, errs[1] = leaseClient.TryLock(ctx, "lease", redlock.Lease(time.Hour)) })
	calls.Go(func() { errs[2] = operator.ForceUnlock(ctx, "forced") })
	time.Sleep(partitionTime)
	calls.Wait()
	for _, err := range errs {
		if !errors.Is(err, redlock.ErrNoQuorum) {
			t.Fatalf("got error %v during the partition, want ErrNoQuorum", err)
		}
	}
	setPacketPolicy(t, f, "ACCEPT")

	watcher := mustOpenLocker(t, f)
	later, err := watcher.TryLock(ctx, "forced", redlock.Lease(time.Hour))
	require.NoError(t, err)
	assertValuesStay(t, watcher, map[string]string{"lock": "", "lease": "", "forced": later.Value()})
}

// mustOpenLocker returns a Locker with default options that has connected to the nodes and loaded its scripts.
func mustOpenLocker(t *testing.T, f *fleet) *redlock.Locker {
	var urls []string
	for _, n := range f.nodes {
		urls = append(urls, "redis://"+n.addr)
	}
	locker, err := redlock.Open(urls)
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	lock, err := locker.Lock(t.Context(), "first", redlock.Lease(time.Hour), redlock.Wait(hangTimeout))
	require.NoError(t, err)
	require.NoError(t, lock.Unlock(t.Context()))
	require.NoError(t, locker.ForceUnlock(t.Context(), "first"))
	return locker
}

// setPacketPolicy sets the firewall policy for incoming packets in each container. A Cut fault is unsuitable, because
// the sender's kernel notices that a disconnected container is unreachable and keeps its retransmission delays short.
func setPacketPolicy(t *testing.T, f *fleet, policy string) {
	for _, n := range f.nodes {
		namespace, err := docker(t.Context(), "inspect", "--format", "{{.NetworkSettings.SandboxKey}}", n.name)
		require.NoError(t, err)
		if out, err := exec.Command("nsenter", "--net="+namespace, "iptables", "--policy", "INPUT", policy).CombinedOutput(); err != nil {
			t.Fatalf("iptables in %s: %v: %s", n.name, err, out)
		}
	}
}

// assertValuesStay checks that each lock has the wanted value on all nodes throughout watchTime. An empty value means
// unlocked.
func assertValuesStay(t *testing.T, watcher *redlock.Locker, wanted map[string]string) {
	for began := time.Now(); time.Since(began) < watchTime; time.Sleep(100 * time.Millisecond) {
		for name, want := range wanted {
			state, err := watcher.Inspect(t.Context(), name)
			require.NoError(t, err)
			for _, onNode := range state.Nodes {
				if onNode.Value != want {
					t.Errorf("%v after the partition, %q is %+v, want the value %q", time.Since(began).Round(time.Second), name, onNode, want)
					delete(wanted, name) // One report of each name is enough.
				}
			}
		}
	}
}
