package lockview

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestSlotsThatWouldFillTheMemoryAreRefused(t *testing.T) {
	in := Inspector{Flags: &connect.Flags{Nodes: []string{"unix:///missing"}}}
	if most := in.MaxSlots(strings.Repeat("n", 1600)); most < redlock.MaxPermits {
		t.Errorf("a name of 1,600 bytes may have only %d slots", most)
	}
	_, err := in.Inspect(strings.Repeat("n", 64<<10), new(256))
	if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "the limit is 255") {
		t.Errorf("the longest name: %v", err)
	}
}

// The name is so long that Inspect cannot read every slot and must scan instead. It must count the last permit, but not
// the two other locks with the same prefix.
func TestPermitBeyondTheReadableSlotsIsCounted(t *testing.T) {
	fleet := redlocktest.New(t, 1)
	flags := &connect.Flags{Nodes: fleet.URLs(), NodeTimeout: time.Minute}
	lockers, err := flags.OpenUnguarded()
	require.NoError(t, err)
	defer lockers.Close()
	name := "{s}" + strings.Repeat("\x01", 1000)
	for _, suffix := range []string{":permit:9999", ":permits", ":permit:other:permit:0"} {
		_, err = lockers.For(name).TryLock(t.Context(), name+suffix, redlock.Lease(time.Hour))
		require.NoError(t, err)
	}

	report, err := Inspector{Lockers: lockers, Flags: flags}.Inspect(name, nil)
	require.NoError(t, err)
	if held := report.(*Lock).PermitsHeld; held != 1 {
		t.Errorf("%d permits are held, want 1", held)
	}
}

// A semaphore's permit keys (slots) are read in chunks. Fewer allocations than chunks show that no commands were built
// for the node that has already failed.
func TestFailedNodesAreNotAskedForMoreSlots(t *testing.T) {
	in := Inspector{Flags: &connect.Flags{Nodes: []string{"unix:///missing"}}}
	fleet := in.Flags.FleetOf("a")
	chunks := slices.Repeat([][]string{{"key"}}, 1000)
	failed := []redlock.NodeState{{Err: errors.New("down")}}
	if count := testing.AllocsPerRun(1, func() { in.findSlotChunksInUse(fleet, chunks, failed) }); count >= 1000 {
		t.Errorf("%v allocations: the commands were built", count)
	}
}
