package held

import (
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

var endedStates = []state{stateLost, stateReleased, stateClosed, stateDetached}

// An Extend may prepare its next round just after the lock has ended, or before a late timer ends it (R12).
func TestOnlyALockThatIsStillValidRepairsNodes(t *testing.T) {
	end := time.Now()
	table := &Table{group: &broadcast.Group{Settings: &settings.Locker{RestartGuard: true}}}
	l := &Lock{table: table, validUntil: end}
	if before, at := l.mayRepairLocked(end.Add(-1)), l.mayRepairLocked(end); !before || at {
		t.Errorf("it repairs before its end: %t, and at its end: %t", before, at)
	}
	for _, l.state = range endedStates {
		if l.mayRepairLocked(end.Add(-1)) {
			t.Errorf("it repairs after %v", l.state.err())
		}
	}
	l.state = stateDowngrading
	if l.mayRepairLocked(end.Add(-1)) {
		t.Error("it repairs the value that a Downgrade is replacing")
	}
}

// A lock may be lost or released just after Downgrade has seen it held.
func TestBeginDowngradeOfAnEndedLockSendsNothing(t *testing.T) {
	for _, final := range endedStates {
		l := &Lock{mu: new(sync.Mutex), claim: new(claim.Claim), state: final}
		if bid, err := l.beginDowngrade(); bid != nil || err != final.err() {
			t.Errorf("after %v: request %v, error %v", final.err(), bid, err)
		}
	}
}
