package stage

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// getsOvertime says whether a plan is prolonged if its faults end late.
//
// The holders of a maintenance plan must outlast its faults, and no fixed duration ensures that on real servers. For
// example, a cluster learns of a failover through pings between random members, which may take ten seconds or more.
func getsOvertime(p fault.Plan) bool {
	// Only the end of the plan ends the wait for a point that no request reaches.
	waitsForPoint := slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.On != nil })
	return realTime(p) && p.Work == fault.MaintenanceWork && !waitsForPoint && plannedEndOfFaults(p) < p.Duration
}

// plannedEndOfFaults returns when the last fault ends if none is late.
func plannedEndOfFaults(p fault.Plan) (end time.Duration) {
	for _, f := range p.Faults {
		end = max(end, f.At+f.For)
	}
	return end
}

// awaitEndOfOvertime waits until as much time has passed after the last fault as the plan leaves there, or until ctx
// ends. It returns the duration of the plan with its overtime.
func (s *Stage) awaitEndOfOvertime(ctx context.Context) time.Duration {
	timeAfterFaults := s.Plan.Duration - plannedEndOfFaults(s.Plan)
	end := s.Plan.Duration
	for {
		workload.Idle(ctx, end-s.Log.Now())
		postponed := s.earliestEndOfFaults() + timeAfterFaults
		if ctx.Err() != nil || postponed <= end {
			return end
		}
		end = postponed
	}
}

// earliestEndOfFaults returns when the last fault has ended, or the present time if one has yet to end.
func (s *Stage) earliestEndOfFaults() (end time.Duration) {
	unfinished := len(s.Plan.Faults)
	for _, r := range s.Log.Records() {
		if r.Kind == history.Fault { // A fault is recorded when it ends.
			unfinished--
			end = max(end, r.Return)
		}
	}
	if unfinished > 0 {
		return s.Log.Now()
	}
	return end
}
