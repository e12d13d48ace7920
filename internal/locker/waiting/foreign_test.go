package waiting

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
)

func TestPollsBehindAForeignHolderPauseEvenWithoutBackOff(t *testing.T) {
	w := playAndWant(t, "z sets x 10s, b waits x")
	w.locker("b").machine.cfg.Backoff = func(int) time.Duration { return 0 }
	if err := w.play("30ms"); err != nil {
		t.Fatal(err)
	}
	// Each poll takes 2 ms, and is followed by a pause of 1 ms.
	w.want(scenario.NewStep(t, t.Name(), "b polls x times=10..11"))
}
