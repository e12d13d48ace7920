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
)

const emptyHeader = `{"version":1,"plan":"","lock":"redlock"}` + "\n"

func TestGeneratedPlansAreWithinTheLimits(t *testing.T) {
	for seed := range uint64(plansToPlay(300)) {
		for _, tier := range []Tier{Sim, Stack, Processes} {
			for _, kinds := range [][]fault.Kind{nil, Kinds(tier)} {
				plan := players[tier].Plan(seed, Config{Faults: kinds})
				if _, err := fault.ParsePlan(plan.String()); err != nil {
					t.Fatalf("%v\n%v", err, plan)
				}
				require.NoError(t, checkPlayable(plan, Kinds(tier)))
			}
		}
	}
}

// The controls and the replay tests take their plans directly from package sim, so the tiers must draw the same plans.
func TestSeedsGiveTheSamePlansEverywhere(t *testing.T) {
	for tier, planOf := range map[Tier]func(uint64) fault.Plan{Sim: sim.Plan, Stack: sim.StackPlan} {
		for seed := range uint64(20) {
			plan := players[tier].Plan(seed, Config{Tier: tier})
			if plan.String() != planOf(seed).String() {
				t.Errorf("%s plays:\n%v", tier, plan)
			}
		}
	}
}

// A configuration beyond the limits of a plan is refused before anything is played.
func TestConfigBeyondTheLimits(t *testing.T) {
	_, proxied := usersNode(t)
	if _, err := Attack(t.Context(), proxied, Config{TTL: 25 * time.Hour}); err == nil || !strings.Contains(err.Error(), "ttl 25h") {
		t.Errorf("a long TTL: %v", err)
	}
	for why, cfg := range map[string]Config{
		"2000000000 nodes":      {Tier: Processes, Size: 2_000_000_000},
		"persist":               {Tier: Sim, Plan: "persist evrysec"},
		"does not support jump": {Tier: Stack, Plan: "tier stack\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 1s\nfault 0s node 1 jump 1s"},
	} {
		if err := cfg.Possible(); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("error %v, want one with %q", err, why)
		}
	}
}

func TestLargeFilesAreRefusedInLittleMemory(t *testing.T) {
	write := func(text string, size int64) string {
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
		read      func(string) error
		path, why string
	}{
		{load, write("", 100<<20), "size exceeds 1 MiB"},
		{recheck, write(emptyHeader, history.MaxFileSize+1), "more than 256 MiB"},
		{recheck, write(emptyHeader+strings.Repeat("{}\n", history.MaxRecords+1), 0), "more than 1000000 records"},
		{recheck, write(emptyHeader+strings.Repeat(`{"kind":"fault"}`+"\n", fault.MaxFaults+1), 0), "more than 10000 faults"},
		{recheck, write("", 100<<20), "line 1: length exceeds 2 MiB"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := c.read(c.path)
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || !strings.Contains(err.Error(), c.why) || used > 32 {
			t.Errorf("error %.200v after %d MiB, want one with %q", err, used, c.why)
		}
	}
}

// A pipe cannot be measured before it is read. It has the same limits.
func TestLargeStreamIsRefused(t *testing.T) {
	line := `{"kind":"event"}` + strings.Repeat(" ", 1<<20) + "\n"
	_, _, err := check.Read(&endless{text: emptyHeader, then: line}, check.Tally{})
	if !errors.Is(err, history.ErrTooLarge) {
		t.Errorf("error %v", err)
	}
}

// endless reads one text, and then another one again and again.
type endless struct{ text, then string }

func (e *endless) Read(buffer []byte) (int, error) {
	if e.text == "" {
		e.text = e.then
	}
	n := copy(buffer, e.text)
	e.text = e.text[n:]
	return n, nil
}
