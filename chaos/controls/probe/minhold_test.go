package probe

import (
	"maps"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/workload"
)

// minHoldSchedules check that a released lock remains unavailable for its MinHold, and no longer.
var minHoldSchedules = schedules{
	"MinHold unheeded": func(f *fixture) {
		a, b := f.newTwoClients()
		a.MustLock(workload.How{MinHold: 2 * ttl}).Unlock()
		b.WithTimeout(3 * ttl).MustLock(plain)
	},
	"MinHold without end": func(f *fixture) {
		a, b := f.newTwoClients()
		a.MustLock(workload.How{MinHold: ttl}).Unlock()
		time.Sleep(ttl)
		b.AssertCanLockWithin(plain, f.RecoveryLimit())
	},
}

func init() {
	maps.Copy(allSchedules, minHoldSchedules)
	for name := range minHoldSchedules {
		planChanges[name] = func(p *fault.Plan) { *p = p.WithWork(fault.MinHoldWork) }
	}
}
