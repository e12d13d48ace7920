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
	executes := func(node int, req protocol.Request) step { return func(l *ledger) { l.recordExecution(node, req) } }
	var (
		acquire          = executes(1, protocol.Request{Op: protocol.OpAcquire, Value: value})
		acquireSet       = executes(1, protocol.Request{Op: protocol.OpAcquireAll, All: []protocol.Entry{{Value: value}}})
		rollBack         = executes(1, protocol.Request{Op: protocol.OpRelease, Value: value})
		rollBackOn2      = executes(2, protocol.Request{Op: protocol.OpRelease, Value: value})
		closes      step = (*ledger).recordStartOfClose
		holds       step = func(l *ledger) { l.recordHold(fakeLock{value: value}, history.Record{}) }
	)
	for title, c := range map[string]struct {
		steps []step
		want  []int
	}{
		"after the rollback and Close":  {[]step{rollBack, closes, acquire}, []int{2}},
		"for a set of locks":            {[]step{rollBack, closes, acquireSet}, []int{2}},
		"while the Locker is open":      {[]step{rollBack, acquire, closes}, []int{1, 2}},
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
