package chaos

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	twentySecondPlan        = "tier nodes\nnodes 1\nclients 3\nnames 1\nttl 10s\nmaxttl 10s\nduration 20s\nguard on\nfencing on\n"
	twentySecondMaintenance = twentySecondPlan + "work maintenance\nmaxpause 5s\n"
	shortStall              = "fault 5s +500ms node 1 pause\n"
)

// lateTarget delays the start of each fault, like a cluster that must become healthy first.
type lateTarget struct {
	nemesis.Target
	delay time.Duration
}

func (l lateTarget) Begin(ctx context.Context, f fault.Fault, node int) error {
	time.Sleep(l.delay)
	return l.Target.Begin(ctx, f, node)
}

// mustRunWithDelayedFaults runs a plan on embedded nodes, and delays each fault. Call it in a synctest bubble.
func mustRunWithDelayedFaults(ctx context.Context, t *testing.T, text string, delay time.Duration) Outcome {
	t.Helper()
	plan, err := fault.ParsePlan(text)
	require.NoError(t, err)
	fleet := redlocktest.New(t, plan.Nodes, redlocktest.Piped(), redlocktest.Tapped())
	open := func() (*redlock.Locker, error) { return redlock.New(fleet.Clients(), stage.Options(plan, 0)...) }
	require.NoError(t, bootstrap(ctx, open))
	target := lateTarget{Target: &procs.Nodes{Fleet: fleet}, delay: delay}
	outcome := PlayOn(ctx, plan, target, procs.Admins(fleet), open)
	require.NoError(t, outcome.Err)
	return outcome
}

// findingsOf returns the findings of all checkers, one per line.
func findingsOf(o Outcome) string {
	var lines []string
	for _, result := range check.Records(o.Header, o.Records, check.Tally{}).Results {
		for _, finding := range result.Findings {
			lines = append(lines, finding.Text)
		}
	}
	return strings.Join(lines, "\n")
}

// endOfLastHold returns when the last client stopped holding a lock.
func endOfLastHold(o Outcome) (end time.Duration) {
	for _, r := range o.Records {
		if r.Kind == history.Hold {
			end = max(end, history.End(r))
		}
	}
	return end
}

// If its faults start late, a maintenance plan runs overtime, so that the locks are still held during every fault.
func TestOvertime(t *testing.T) {
	for name, c := range map[string]struct {
		plan         string
		delay        time.Duration
		wantDuration time.Duration
		wantFinding  string
	}{
		"a punctual fault adds nothing": {
			plan: twentySecondMaintenance + shortStall, wantDuration: 20 * time.Second,
		},
		"a late fault adds its delay": {
			plan: twentySecondMaintenance + shortStall, delay: 3 * time.Second, wantDuration: 23 * time.Second,
		},
		"holders outlast faults that begin after the planned end": {
			plan:  twentySecondMaintenance + shortStall + "fault 19s +500ms node 1 pause\n",
			delay: 40 * time.Second, wantDuration: time.Minute,
		},
		"a lock that is lost in overtime is found": {
			plan:  twentySecondMaintenance + "fault 5s +1s node 1 kill-empty\n",
			delay: 40 * time.Second, wantDuration: time.Minute, wantFinding: "held locks must survive maintenance",
		},
		"a fault that is planned after the end is not waited for": {
			plan:         twentySecondMaintenance + "fault 25s +500ms node 1 pause\n",
			wantDuration: 20 * time.Second, wantFinding: "only 0 of 1 faults were injected",
		},
		"a fault that waits for a request does not prolong the plan": {
			plan:         twentySecondMaintenance + "fault 19.99s +1ms node ? pause on extend after 1\n",
			wantDuration: 20 * time.Second, wantFinding: "only 0 of 1 faults were injected",
		},
		"other workloads get no overtime": {
			plan: twentySecondPlan + shortStall, delay: 3 * time.Second, wantDuration: 20 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				outcome := mustRunWithDelayedFaults(t.Context(), t, c.plan, c.delay)
				recorded, err := fault.ParsePlayedPlan(outcome.Header.Plan)
				require.NoError(t, err)
				if recorded.Duration != c.wantDuration {
					t.Errorf("the history has the duration %v, want %v", recorded.Duration, c.wantDuration)
				}
				findings := findingsOf(outcome)
				if c.wantFinding == "" && findings != "" || !strings.Contains(findings, c.wantFinding) {
					t.Errorf("found %q, want %q", findings, c.wantFinding)
				}
			})
		})
	}
}

// The late fault would extend the plan from 20 s to 60 s. Cancelling at 30 s must stop it without any finding.
func TestInterruptEndsOvertime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interruptAt = 30 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), interruptAt)
		defer cancel()
		outcome := mustRunWithDelayedFaults(ctx, t, twentySecondMaintenance+shortStall, 40*time.Second)
		if end := endOfLastHold(outcome).Round(time.Second); end != interruptAt {
			t.Errorf("the last hold ended at %v, want %v", end, interruptAt)
		}
		recorded, err := fault.ParsePlayedPlan(outcome.Header.Plan)
		require.NoError(t, err)
		if recorded.Duration.Round(time.Second) != interruptAt {
			t.Errorf("the history has the duration %v, want %v", recorded.Duration, interruptAt)
		}
		if findings := findingsOf(outcome); findings != "" {
			t.Error(findings)
		}
	})
}
