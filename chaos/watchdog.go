package chaos

import (
	"context"
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// planRunner runs one plan, like Player.Play.
type planRunner = func(context.Context, *testing.T, fault.Plan) Outcome

// withWatchdog wraps run so that onHang is called if a plan exceeds hangTimeout. Call the returned function outside a
// synctest bubble, so that it measures real time.
func withWatchdog(run planRunner, onHang func(message string)) planRunner {
	return func(ctx context.Context, t *testing.T, plan fault.Plan) Outcome {
		message := fmt.Sprintf("chaos: the following plan did not finish within %v:\n%v", hangTimeout, plan)
		watchdog := time.AfterFunc(hangTimeout, func() { onHang(message) })
		defer watchdog.Stop()
		return run(ctx, t, plan)
	}
}

// panicWithAllStacks ends the process and shows where each goroutine is. Nothing else can stop a bubble that hangs.
func panicWithAllStacks(message string) {
	debug.SetTraceback("all")
	panic(message)
}
