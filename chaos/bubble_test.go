package chaos

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/test/require"
)

// A plan that finishes just as the run is cancelled must not leave a goroutine that restarts the kill timer. Such a
// goroutine would read interruptGrace, so the race detector would report the assignment that follows the plan.
func TestInterruptedPlanFinishesWithinGracePeriod(t *testing.T) {
	t.Setenv("GORACE", "atexit_sleep_ms=0") // By default each child sleeps for a second before it exits.
	original := interruptGrace
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 10 {
		process := bubbleProcess{tier: "SIGQUIT"}
		interruptGrace = time.Minute
		outcome := process.runPlan(ctx, nil, fault.Plan{Seed: 1})
		interruptGrace = original
		require.NoError(t, process.stop())
		require.NoError(t, outcome.Err)
	}
}
