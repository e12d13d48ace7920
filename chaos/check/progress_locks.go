package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// checkEachLock checks the progress that every lock implementation must make: while a majority of the nodes is healthy,
// a free lock is granted to one of the clients requesting it within stage.Soon. A fault of any client counts as an
// outage of all nodes, unless waitersKeepMajorities is true.
func (r run) checkEachLock(calls []history.Record) (found findings) {
	unavailable := r.blockedCatchUps()
	for rec, f := range r.faults {
		nodes := rec.Nodes
		if f.Kind.OfClient() {
			nodes = nil
		}
		unavailable.add(nodes, interval{rec.Call, r.recoveredBy(rec, f.Kind)})
	}
	healthy := r.tooLong(unavailable.majority())
	if r.waitersKeepMajorities() {
		healthy = []interval{{0, never}}
	}
	for _, ofName := range byName(calls) {
		r.findIdleTimes(ofName, healthy, &found)
	}
	return found
}

// waitersKeepMajorities reports whether clients wait for contended locks, and the only faults partition each process at
// most once from a minority of the nodes. A key that one process cannot release then justifies no delay, because the
// other processes can release it (R13).
func (r run) waitersKeepMajorities() bool {
	isPartitioned := make(map[int]bool)
	for _, f := range r.faults {
		process := (f.Client - 1) / max(1, r.plan.Share)
		if f.Kind != fault.Part || 2*len(f.Nodes) >= r.plan.Nodes || isPartitioned[process] {
			return false
		}
		isPartitioned[process] = true
	}
	waitForBusyLocks := r.plan.Eager && r.plan.Work == "" && len(r.plan.Features) == 0
	leavesTimeToRelay := stage.Soon(r.plan) > stage.Settling
	return r.isSimulation() && waitForBusyLocks && leavesTimeToRelay
}

// retryPause returns the longest pause between two attempts during which a client still counts as requesting the lock.
func (r run) retryPause() time.Duration { return stage.Soon(r.plan) / 4 }

// tooLong keeps only the intervals that are longer than a requested lock may stay free.
func (r run) tooLong(list []interval) []interval {
	allowed := stage.Soon(r.plan) + r.retryPause()
	return slices.DeleteFunc(list, func(s interval) bool { return s.to-s.from <= allowed })
}

// findIdleTimes adds a finding whenever a requested lock stayed free for too long while a majority was healthy.
func (r run) findIdleTimes(calls []history.Record, healthy []interval, found *findings) {
	pause := r.retryPause()
	var wanted, taken []interval
	for _, c := range calls {
		s := interval{c.Call, c.Return}
		if c.Kind != history.Hold && c.Outcome != history.OK {
			s.to += pause
		}
		wanted = append(wanted, s)
		taken = append(taken, r.keyInterval(c))
	}
	for _, free := range covered(append(covered(wanted, 1), outside(taken)...), 2) {
		if len(*found) >= maxFindings {
			return
		}
		for _, s := range r.tooLong(within(healthy, free)) {
			if len(*found) >= maxFindings {
				return
			}
			found.add(Idle, firstCalls(calls, interval{s.from - pause, s.to}),
				"%s was free from %v to %v and a quorum was healthy, but none of the clients requesting the lock acquired it (limit %v)",
				calls[0].Name, s.from, s.to, stage.Soon(r.plan))
			found.locateLast(s)
			r.excuseIfStalled(*found, s)
		}
	}
}

// firstCalls returns up to three calls that were in progress during s.
func firstCalls(calls []history.Record, s interval) (first []history.Record) {
	for _, c := range calls {
		if c.Call < s.to && c.Return > s.from && len(first) < 3 {
			first = append(first, c)
		}
	}
	return first
}

// keyInterval returns the interval in which the keys of a call were on the nodes.
func (r run) keyInterval(c history.Record) interval {
	switch {
	case c.Kind == history.Hold && (c.How == history.Crashed || c.How == history.Abandoned || c.Text != ""):
		// The release was never sent, or did not reach all nodes.
		return interval{grantTime(c), max(c.End, c.Freed) + r.keyLife + r.minHoldLeft(c)}
	case c.Kind == history.Hold:
		return interval{grantTime(c), max(c.End, c.Freed) + r.minHoldLeft(c)}
	case strings.Contains(c.Text, workload.ErrDetached.Error()):
		// The keys of the detached lock stay until they expire.
		return interval{c.Granted, c.Return + r.keyLife}
	case c.Granted > 0:
		// Detach failed, and the client released the lock.
		return interval{c.Granted, c.Return}
	}
	return interval{}
}
