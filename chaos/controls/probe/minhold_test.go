package probe

import (
	"maps"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/workload"
)

// minHolds are the schedules in which a name stays taken after Unlock.
var minHolds = schedules{
	"MinHold unheeded": func(w *world) {
		a, b := w.two()
		a.Gets(workload.How{MinHold: 2 * ttl}).Unlock()
		b.Within(3 * ttl).Gets(plain)
	},
	"MinHold without end": func(w *world) {
		a, b := w.two()
		a.Gets(workload.How{MinHold: ttl}).Unlock()
		time.Sleep(ttl)
		b.Needs(plain, w.Bound())
	},
}

func init() {
	maps.Copy(all, minHolds)
	for name := range minHolds {
		planChanges[name] = func(p *fault.Plan) { *p = p.WithWork(fault.MinHoldWork) }
	}
}
