package stage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/workload"
)

// getsOvertime reports whether a plan is extended if its faults end late. The extension is called overtime.
//
// The holders of a maintenance plan must outlast its faults, and no fixed duration ensures that on real servers. For
// example, the members of a cluster may need ten seconds or more to agree on all roles after a failover.
func getsOvertime(p fault.Plan) bool {
	// A fault whose failpoint is never reached ends only with the plan, so the plan must not wait for such a fault.
	waitsForPoint := slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.On != nil })
	return isRealTime(p) && p.Work == fault.MaintenanceWork && !waitsForPoint && plannedEndOfFaults(p) < p.Duration
}

// plannedEndOfFaults returns when the last fault ends if none is late.
func plannedEndOfFaults(p fault.Plan) (end time.Duration) {
	for _, f := range p.Faults {
		end = max(end, f.At+f.For)
	}
	return end
}

// workWithOvertime is like workUnderFaults, but after the faults have ended, the clients continue for the time that the
// plan leaves between its last fault and its end. The returned duration includes the overtime.
func (s *Stage) workWithOvertime(ctx context.Context) (duration time.Duration, errs []error) {
	workCtx, stop := context.WithCancel(ctx)
	faultsEnded := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { s.Work(workCtx) })
	wg.Go(func() {
		errs = nemesis.Run(workCtx, s.Target, s.Plan.Faults, s.Log)
		close(faultsEnded)
	})
	select {
	case <-faultsEnded:
		workload.Idle(ctx, s.Plan.Duration-plannedEndOfFaults(s.Plan))
	case <-ctx.Done():
	}
	// The time is read before stop, because the checkers tolerate a cancelled call only after the duration has elapsed.
	duration = max(s.Plan.Duration, s.Log.Now())
	stop()
	wg.Wait()
	return duration, errs
}
