package chaos

import (
	"context"
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// playFunc plays one plan, like Player.Play.
type playFunc = func(context.Context, *testing.T, fault.Plan) Outcome

// withWatchdog wraps play so that onHang is called if a plan outlasts hangTimeout. Call the returned function outside a
// bubble, so that it measures real time.
func withWatchdog(play playFunc, onHang func(message string)) playFunc {
	return func(ctx context.Context, t *testing.T, plan fault.Plan) Outcome {
		message := fmt.Sprintf("chaos: the following plan did not finish within %v:\n%v", hangTimeout, plan)
		watchdog := time.AfterFunc(hangTimeout, func() { onHang(message) })
		defer watchdog.Stop()
		return play(ctx, t, plan)
	}
}

// panicWithAllStacks ends the process and shows where each goroutine is. Nothing else can stop a bubble that hangs.
func panicWithAllStacks(message string) {
	debug.SetTraceback("all")
	panic(message)
}
