package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Each row has the events of a value that is left on nodes 1 and 2. Only node 1 may be excused.
func TestLateRequestsExcuseOnlyAClosingLocker(t *testing.T) {
	const value = "v:locker-1"
	type step func(*ledger)
	executes := func(node int, op protocol.Op, sentAt int64) step {
		return func(l *ledger) { l.recordExecution(node, protocol.Request{Op: op, Value: value}, sentAt) }
	}
	set := protocol.Request{Op: protocol.OpAcquireAll, All: []protocol.Entry{{Value: value}}}
	var (
		acquire           = executes(1, protocol.OpAcquire, 1)
		rollBack          = executes(1, protocol.OpRelease, 2)
		rollBackOn2       = executes(2, protocol.OpRelease, 2)
		acquireAgain      = executes(1, protocol.OpAcquire, 3)
		acquireSet   step = func(l *ledger) { l.recordExecution(1, set, 1) }
		closes       step = (*ledger).recordStartOfClose
		holds        step = func(l *ledger) { l.recordHold(fakeLock{value: value}, history.Record{}) }
	)
	for title, c := range map[string]struct {
		steps []step
		want  []int
	}{
		"after the rollback and Close":  {[]step{rollBack, closes, acquire}, []int{2}},
		"for a set of locks":            {[]step{rollBack, closes, acquireSet}, []int{2}},
		"while the Locker is open":      {[]step{rollBack, acquire, closes}, []int{1, 2}},
		"sent after the rollback":       {[]step{rollBack, closes, acquireAgain}, []int{1, 2}},
		"without a rollback":            {[]step{closes, acquire}, []int{1, 2}},
		"with a rollback elsewhere":     {[]step{rollBackOn2, closes, acquire}, []int{1, 2}},
		"before a repeated rollback":    {[]step{rollBack, closes, acquire, rollBack}, []int{1, 2}},
		"for a lock that a caller held": {[]step{holds, rollBack, closes, acquire}, []int{1, 2}},
	} {
		l := newLedger(1, time.Second)
		for _, step := range c.steps {
			step(l)
		}
		if got := l.withoutLateRequests(value, []int{1, 2}); !slices.Equal(got, c.want) {
			t.Errorf("%s: got nodes %v, want %v", title, got, c.want)
		}
	}
}
