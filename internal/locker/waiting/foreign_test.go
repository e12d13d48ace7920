package waiting

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
)

// z is a client of another library, which does not announce its release, so b has to poll.
func TestPollsBehindAForeignHolderPauseEvenWithoutBackOff(t *testing.T) {
	w := mustSimulate(t, "z sets x 10s, b waits x")
	w.locker("b").machine.cfg.Backoff = func(int) time.Duration { return 0 }
	if err := w.runActions("30ms"); err != nil {
		t.Fatal(err)
	}
	// Each poll takes 2 ms, and is followed by a pause of 1 ms.
	w.assertWantLine(scenario.NewStep(t, t.Name(), "b polls x times=10..11"))
}
