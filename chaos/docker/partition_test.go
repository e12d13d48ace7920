package docker

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Linux sends lost packets again after about 13, 27 and 54 s, even if their socket was closed in the orderly way. So a
// request from the beginning of this partition would arrive in the middle of the watch.
const (
	partitionTime = 30 * time.Second
	watchTime     = time.Minute
)

// Calls that have failed in a partition must have no effect after it. That takes the kernel's own TCP to show.
func TestFailedCallsHaveNoEffectAfterAPartition(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this takes 100 s: set REDLOCK_TEST_LONG=1")
	}
	if runtime.GOOS != "linux" || os.Getuid() != 0 {
		Missing(t, "it takes root on Linux to drop the packets of a container")
	}
	f := startFleet(t, "none", true)
	ctx := t.Context()
	// Each call has its own Locker, so that it is written to a connection that still seems to work.
	taker, leaser, operator := openLocker(t, f), openLocker(t, f), openLocker(t, f)

	setPacketPolicy(t, f, "DROP")
	var calls sync.WaitGroup
	var errs [3]error
	calls.Go(func() { _, errs[0] = taker.TryLock(ctx, "lock") })
	calls.Go(func() { _, errs[1] = leaser.TryLock(ctx, "lease", redlock.Lease(time.Hour)) })
	calls.Go(func() { errs[2] = operator.ForceUnlock(ctx, "forced") })
	time.Sleep(partitionTime)
	calls.Wait()
	for _, err := range errs {
		if !errors.Is(err, redlock.ErrNoQuorum) {
			t.Fatalf("a call in the partition has returned %v", err)
		}
	}
	setPacketPolicy(t, f, "ACCEPT")

	watcher := openLocker(t, f)
	later, err := watcher.TryLock(ctx, "forced", redlock.Lease(time.Hour))
	must(t, err)
	watchValues(t, watcher, map[string]string{"lock": "", "lease": "", "forced": later.Value()})
}

// openLocker returns a Locker with default options, whose connections work and whose scripts the nodes know.
func openLocker(t *testing.T, f *fleet) *redlock.Locker {
	var urls []string
	for _, n := range f.nodes {
		urls = append(urls, "redis://"+n.addr)
	}
	locker, err := redlock.Open(urls)
	must(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	k, err := locker.Lock(t.Context(), "first", redlock.Lease(time.Hour), redlock.Wait(hangTimeout))
	must(t, err)
	must(t, k.Unlock(t.Context()), locker.ForceUnlock(t.Context(), "first"))
	return locker
}

// setPacketPolicy says what the firewall inside each container does with incoming packets. The fault Cut would not do:
// the sender's kernel notices that a disconnected container is unreachable, and then keeps its pauses short.
func setPacketPolicy(t *testing.T, f *fleet, policy string) {
	for _, n := range f.nodes {
		namespace, err := docker(t.Context(), "inspect", "--format", "{{.NetworkSettings.SandboxKey}}", n.name)
		must(t, err)
		if out, err := exec.Command("nsenter", "--net="+namespace, "iptables", "--policy", "INPUT", policy).CombinedOutput(); err != nil {
			t.Fatalf("iptables in %s: %v: %s", n.name, err, out)
		}
	}
}

// watchValues fails the test unless each name has its wanted value on all nodes, throughout the watchTime.
func watchValues(t *testing.T, watcher *redlock.Locker, wanted map[string]string) {
	for began := time.Now(); time.Since(began) < watchTime; time.Sleep(100 * time.Millisecond) {
		for name, want := range wanted {
			state, err := watcher.Inspect(t.Context(), name)
			must(t, err)
			for _, onNode := range state.Nodes {
				if onNode.Value != want {
					t.Errorf("%v after the partition, %q is %+v, want the value %q", time.Since(began).Round(time.Second), name, onNode, want)
					delete(wanted, name) // One report of each name is enough.
				}
			}
		}
	}
}
