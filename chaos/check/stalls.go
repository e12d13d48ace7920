package check

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// stallTimes returns the times at which the machine did not run the suite.
func stallTimes(records []history.Record) []interval {
	var stalls []interval
	for _, r := range records {
		if r.Kind == history.Stall {
			stalls = append(stalls, interval{r.Call, r.Return})
		}
	}
	return covered(stalls, 1)
}

// excuseIfStalled makes the last finding inconclusive if the machine was stalled for more than half of the interval in
// which the lock should have made progress. Every request may then time out, which looks the same as a stuck lock.
//
// Fewer stalls excuse nothing, because the bounds in real time already allow for a busy machine.
func (r run) excuseIfStalled(found findings, during interval) {
	var stalled time.Duration
	for _, s := range within(r.stalls, during) {
		stalled += s.to - s.from
	}
	length := during.to - during.from
	if stalled == 0 || stalled <= length/2 {
		return
	}
	last := &found[len(found)-1]
	last.Kind = Stalled
	last.Text = fmt.Sprintf("this machine was overloaded or suspended for %v of %v, which may explain this finding: %s",
		stalled.Round(time.Millisecond), length.Round(time.Millisecond), last.Text)
}
