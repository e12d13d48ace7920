package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

const emptyHeader = `{"version":1,"plan":"","lock":"redlock"}` + "\n"

func TestGeneratedPlansAreWithinTheLimits(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for seed := range uint64(scaledPlanCount(300)) {
		for _, tier := range []Tier{Sim, Stack, Processes} {
			for _, kinds := range [][]fault.Kind{nil, Kinds(tier)} {
				plan := players[tier].Plan(seed, Config{Faults: kinds})
				if _, err := fault.ParsePlan(plan.String()); err != nil {
					t.Fatalf("%v\n%v", err, plan)
				}
				require.NoError(t, checkFaultsSupported(plan, Kinds(tier)))
			}
		}
	}
}

// The controls and the replay tests get their plans directly from package sim, so the tiers must generate the same
// plans.
func TestSeedsGiveTheSamePlansEverywhere(t *testing.T) {
	for tier, planOf := range map[Tier]func(uint64) fault.Plan{Sim: sim.Plan, Stack: sim.StackPlan} {
		for seed := range uint64(20) {
			plan := players[tier].Plan(seed, Config{Tier: tier})
			if plan.String() != planOf(seed).String() {
				t.Errorf("%s generates a different plan:\n%v", tier, plan)
			}
		}
	}
}

// An invalid configuration is rejected before any plan runs.
func TestConfigBeyondTheLimits(t *testing.T) {
	_, proxied := startUserNode(t)
	if _, err := Attack(t.Context(), proxied, Config{TTL: 25 * time.Hour}); err == nil || !strings.Contains(err.Error(), "ttl 25h") {
		t.Errorf("a long TTL: %v", err)
	}
	for wantError, cfg := range map[string]Config{
		"2000000000 nodes":      {Tier: Processes, Size: 2_000_000_000},
		"persist":               {Tier: Sim, Plan: "persist evrysec"},
		"does not support jump": {Tier: Stack, Plan: "tier stack\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 1s\nfault 0s node 1 jump 1s"},
	} {
		if err := cfg.Possible(); err == nil || !strings.Contains(err.Error(), wantError) {
			t.Errorf("error %v, want one with %q", err, wantError)
		}
	}
}

// Load and Recheck must reject oversized files without allocating more than 32 MiB.
func TestLargeFilesAreRefusedInLittleMemory(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	writePaddedFile := func(text string, size int64) string {
		path := filepath.Join(t.TempDir(), "large")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		require.NoError(t, os.Truncate(path, max(size, int64(len(text)))))
		return path
	}
	load := func(path string) error {
		_, err := Load(path, Config{})
		return err
	}
	recheck := func(path string) error {
		_, _, err := Recheck(path)
		return err
	}
	for _, c := range []struct {
		read            func(string) error
		path, wantError string
	}{
		{load, writePaddedFile("", 100<<20), "size exceeds 1 MiB"},
		{recheck, writePaddedFile(emptyHeader, history.MaxFileSize+1), "more than 256 MiB"},
		{recheck, writePaddedFile(emptyHeader+strings.Repeat("{}\n", history.MaxRecords+1), 0), "more than 1000000 records"},
		{recheck, writePaddedFile(emptyHeader+strings.Repeat(`{"kind":"fault"}`+"\n", fault.MaxFaults+1), 0), "more than 10000 faults"},
		{recheck, writePaddedFile("", 100<<20), "line 1: length exceeds 2 MiB"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := c.read(c.path)
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || !strings.Contains(err.Error(), c.wantError) || used > 32 {
			t.Errorf("error %.200v after %d MiB, want one with %q", err, used, c.wantError)
		}
	}
}

// The size of a pipe is unknown in advance, so the reader itself must enforce the limit.
func TestLargeStreamIsRefused(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	line := `{"kind":"event"}` + strings.Repeat(" ", 1<<20) + "\n"
	_, _, err := check.Read(&endlessReader{text: emptyHeader, repeated: line}, check.Tally{})
	if !errors.Is(err, history.ErrTooLarge) {
		t.Errorf("error %v", err)
	}
}

// endlessReader returns text once, and then repeated indefinitely.
type endlessReader struct{ text, repeated string }

func (e *endlessReader) Read(buffer []byte) (int, error) {
	if e.text == "" {
		e.text = e.repeated
	}
	n := copy(buffer, e.text)
	e.text = e.text[n:]
	return n, nil
}
