package check

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// stallTimes returns the intervals in which the suite's process was waiting for the CPU.
func stallTimes(records []history.Record) []interval {
	var stalls []interval
	for _, r := range records {
		if r.Kind == history.Stall {
			stalls = append(stalls, interval{r.Call, r.Return})
		}
	}
	return covered(stalls, 1)
}

// excuseIfStalled changes the kind of the most recently added finding to Stalled if stalls cover more than half of
// during, which is the interval in which the lock should have made progress. On such a machine every request may time
// out, which looks the same as a stuck lock.
//
// With less stalled time the finding remains a violation, because real-time bounds already allow for a busy machine.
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
