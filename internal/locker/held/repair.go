package held

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
)

// A repair is blocked if the node has another value in the key. That value usually belongs to a competing attempt, and
// is gone a round trip later. The repair is therefore repeated soon, and the node refuses further attempts meanwhile
// (R12).

const (
	// maxRepairPause is the pause before a blocked repair is repeated, unless the TTL is short.
	maxRepairPause = 100 * time.Millisecond

	// maxRepairRepeats limits the repetitions after one renewal, since the other value may stay. More than one is
	// needed for competing clients that are slow.
	maxRepairRepeats = 8
)

// watchRepairsLocked arranges for the blocked repairs of a new request to be repeated. After the last
// repetition, a blocked repair counts as a refusal.
func (l *Lock) watchRepairsLocked(bid *claim.Bid) {
	mayRetry := l.renewal.countRepairAttemptLocked()
	if mayRetry && bid.RepairsAny() {
		bid.OnRepairBlocked = l.scheduleRepairLocked
	}
}

// countRepairAttemptLocked updates repairRepeats for a new request. It reports whether any retries are left.
func (r *renewalState) countRepairAttemptLocked() (mayRetry bool) {
	if r.repairIsBlocked {
		r.repairRepeats++
	} else {
		r.repairRepeats = 0
	}
	r.repairIsBlocked = false
	return r.repairRepeats < maxRepairRepeats
}

// scheduleRepairLocked has the next renewal come early. For a lock that is not renewed, that is a check.
func (l *Lock) scheduleRepairLocked() {
	if l.state.ended() {
		return
	}
	l.renewal.repairIsBlocked = true
	pause := min(maxRepairPause, l.ttl/5) // The node waits for two fifths of the TTL at most.
	l.table.renewals.SetNoLaterThan(&l.renewal.entry, l.now().Add(pause))
}
