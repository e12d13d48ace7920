package chaos

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

func TestWatchdogNamesOnlyThePlanThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var messages []string
		durationsBySeed := map[uint64]time.Duration{927: hangTimeout - time.Second, 928: hangTimeout + time.Second}
		sleep := func(_ context.Context, _ *testing.T, plan fault.Plan) Outcome {
			time.Sleep(durationsBySeed[plan.Seed])
			return Outcome{}
		}
		watched := withWatchdog(sleep, func(message string) { messages = append(messages, message) })

		watched(t.Context(), t, fault.Plan{Tier: "sim", Seed: 927})
		hanging := fault.Plan{Tier: "sim", Seed: 928}
		watched(t.Context(), t, hanging)
		synctest.Wait()

		want := []string{"chaos: the following plan did not finish within 5m0s:\n" + hanging.String()}
		if !slices.Equal(messages, want) {
			t.Errorf("got %q, want %q", messages, want)
		}
	})
}
