package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeview"
)

// pollIfHolderIsForeign schedules a poll after the pause of WithRetry, if a client of another library holds the lock.
// No message will announce its release (R13).
func (a *agent) pollIfHolderIsForeign() {
	// Each node's reply leads here, and the shortest of several random pauses would be too short.
	if a.lastDecidedPoll.hasScheduledRetry || !a.hasForeignHolder() {
		return
	}
	a.lastDecidedPoll.hasScheduledRetry = true
	a.retriesBehindForeignHolder++
	pause := a.machine.cfg.Backoff(a.retriesBehindForeignHolder)
	a.pollWithin(max(pause, time.Millisecond))
}

// hasForeignHolder reports whether only foreign values keep the lock from being free on a majority. A stale foreign key
// therefore causes no polls while a client of this library holds the lock.
func (a *agent) hasForeignHolder() bool {
	isForeignOrOpen := func(view *nodeview.View) bool { return view.HasForeignValue || view.AdmitsReaders() }
	return a.isHeldByWriter() && a.viewsByNode.OnMajority(isForeignOrOpen)
}
