package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// runWithFailingFaults runs a plan of 100 ms whose two faults both fail.
func runWithFailingFaults(ctx context.Context, t *testing.T, notify func(string)) *Found {
	plan, err := fault.ParsePlan("tier nodes\nseed 7\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 100ms\n" +
		"fault 50ms node 1 flush\nfault 70ms node 1 flush")
	require.NoError(t, err)
	fleet := redlocktest.New(t, 1, redlocktest.Piped())
	open := func() (*redlock.Locker, error) { return fleet.Locker(t), nil }
	player := Player{
		Plan: func(uint64, Config) fault.Plan { return plan },
		Play: func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
			return PlayOn(ctx, p, failingTarget{}, procs.Admins(fleet), open)
		},
	}
	return runPlans(ctx, nil, Config{Tier: Nodes, Notify: notify}, player)
}

// Only the first failure is announced, and the notice does not wait for the end of the plan.
func TestInvalidPlanIsAnnouncedWhenItsFirstFaultFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var notices []string
		began := time.Now()
		runWithFailingFaults(t.Context(), t, func(text string) {
			notices = append(notices, text)
			if elapsed := time.Since(began); elapsed >= 100*time.Millisecond {
				t.Errorf("the notice came after %v", elapsed)
			}
		})
		require.Equal(t, "notices", fmt.Sprint(notices), "[nodes: the plan with seed 7 is invalid and will finish "+
			"without adding coverage: inject 50ms node 1 flush: the server did not restart]")
	})
}

// A user is likely to press Ctrl-C after the notice. The plan must not count as valid then.
func TestPlanStaysInvalidAfterAnInterrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		found := runWithFailingFaults(ctx, t, func(string) { interrupt() })
		if found.InvalidPlans != 1 || found.Stats.Injected != 0 {
			t.Errorf("%d invalid plans, and %d faults count as coverage", found.InvalidPlans, found.Stats.Injected)
		}
	})
}

// Other errors are announced before the totals of their plan, unless the run has been interrupted.
func TestErrorOfAPlanIsAnnouncedBeforeTheTotals(t *testing.T) {
	crashed := promptHandoff
	crashed.Err = errors.Join(errors.New("client 1 crashed"), errors.New("client 2 crashed"))
	outcomes := []Outcome{{Err: errors.New("no such image\n")}, promptHandoff, crashed, crashed}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	player := fakePlayer(func(p fault.Plan) Outcome {
		if p.Seed == 3 {
			interrupt()
		}
		return outcomes[p.Seed]
	})
	var events []string
	runPlans(ctx, nil, Config{
		Tier: Docker, Runs: len(outcomes),
		Notify:   func(text string) { events = append(events, text) },
		Progress: func(*Found) { events = append(events, "totals") },
	}, player)
	require.Equal(t, "events", strings.Join(events, "\n"), `docker: the plan with seed 0 could not start: no such image
totals
totals
docker: the plan with seed 2 ended with an error: client 1 crashed; client 2 crashed
totals
totals`)
}

// An error that quotes a long log keeps its start and the last line of the log.
func TestAbbreviateOmitsTheMiddleOfALongError(t *testing.T) {
	line := abbreviate(errors.New("server log:\n" + strings.Repeat("loading\n", 100) + "out of memory\n"))
	if len(line) > 250 || !strings.HasPrefix(line, "server log: loading; ") || !strings.HasSuffix(line, "; out of memory") {
		t.Errorf("the line is %q", line)
	}
}
