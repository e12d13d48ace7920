package check

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// This file adapts the checks to long locks, whose guarantees are weaker than those of other locks (R19).

// longestLongTTL returns the longest TTL of a long lock in the plan, or 0 if it has none.
func (r run) longestLongTTL() time.Duration {
	longest := slices.Max(append([]time.Duration{r.plan.LongTTL}, r.plan.TTLs...))
	if longest <= r.lowestMaxTTLUntil(never) {
		return 0
	}
	return longest
}

// mayBeLong reports whether a hold may belong to a long lock.
func (r run) mayBeLong(hold history.Record) bool {
	if len(r.plan.TTLs) == 0 {
		return workload.IsLongLock(hold.Name)
	}
	process := 1 + (hold.Client-1)/max(1, r.plan.Share)
	mayHaveMoved := r.plan.MayUse(fault.DetachFeature) // A process with another TTL may have resumed it.
	ttl := r.plan.TTLOf(max(0, process))
	if mayHaveMoved {
		ttl = slices.Max(r.plan.TTLs)
	}
	return ttl > r.lowestMaxTTLUntil(history.End(hold))
}

// lowestMaxTTLUntil returns the fleet's lowest MaxTTL up to the given time.
func (r run) lowestMaxTTLUntil(end time.Duration) time.Duration {
	lowest := max(r.plan.TTL, r.plan.MaxTTL)
	for rec, f := range r.faults {
		if f.Kind == fault.SetMaxTTL && rec.Call <= end {
			lowest = min(lowest, f.By)
		}
	}
	return lowest
}

// truncateHoldsAtRisk returns a copy of the history in which each hold of a long lock ends when the lock is first at
// risk, because mutual exclusion is guaranteed only until then. Routine maintenance must never put a lock at risk, so
// the history of such a plan is unchanged.
func (r run) truncateHoldsAtRisk() run {
	if !r.hasPlan || r.longestLongTTL() == 0 || r.plan.ClaimsRoutine() {
		return r
	}
	risks := r.timesAtRisk()
	r.records = slices.Clone(r.records)
	for i, rec := range r.records {
		if rec.Kind != history.Hold || !r.mayBeLong(rec) {
			continue
		}
		if later := endingAfter(risks, rec.Return); len(later) > 0 {
			// A moment of the hold remains, since its grant must respect earlier holders in any case.
			r.records[i].End = min(rec.End, max(rec.Return+1, later[0].from))
		}
	}
	return r
}

// timesAtRisk returns the intervals in which the nodes may lose a long lock. A history shows that a majority stores a
// lock, but not which nodes. The lock is therefore at risk while each node of some majority either is unresponsive, or
// has lost its data and not caught up. At least one node must have lost its data, because an unresponsive node keeps
// its locks.
func (r run) timesAtRisk() []interval {
	dataLoss := r.dataLossTimes()
	unavailable := r.unresponsiveTimes()
	for i := range unavailable {
		unavailable[i] = append(unavailable[i], dataLoss[i]...)
	}
	return covered(append(unavailable.ofAtLeast(r.plan.Nodes/2+1), dataLoss.ofAtLeast(1)...), 2)
}

// dataLossTimes returns, for each node, the intervals from a loss of its data until a client has seen it vote again.
func (r run) dataLossTimes() outages {
	caughtUp := make(map[int][]time.Duration)
	for _, e := range r.recordsOf(history.Event) {
		if e.Text == string(redlock.NodeSettled) && len(e.Nodes) == 1 {
			caughtUp[e.Nodes[0]] = append(caughtUp[e.Nodes[0]], e.Call)
		}
	}
	for _, times := range caughtUp {
		slices.Sort(times)
	}
	dataLoss := make(outages, r.plan.Nodes)
	for rec, f := range r.faults {
		if !r.plan.LosesData(f.Kind) {
			continue
		}
		for _, n := range rec.Nodes {
			// An event that comes long before this quarantine can end belongs to an earlier restart.
			next, _ := slices.BinarySearch(caughtUp[n], rec.Call+r.plan.Least()/2)
			until := never
			if next < len(caughtUp[n]) {
				until = caughtUp[n][next]
			}
			dataLoss.add([]int{n}, interval{rec.Call, until})
		}
	}
	return dataLoss
}

// unresponsiveTimes returns, for each node, the intervals in which some client may get no reply from it.
func (r run) unresponsiveTimes() outages {
	unresponsive := make(outages, r.plan.Nodes)
	for rec, f := range r.faults {
		if f.Kind.Silent() {
			unresponsive.add(rec.Nodes, interval{rec.Call, rec.Return + stage.Settling})
		}
	}
	return unresponsive
}

// blockedCatchUps returns, for each node, the intervals in which its catch-up may be blocked because it cannot get a
// copy of the long locks. This happens if a node is unresponsive and too few other nodes vote. The wait lasts until all
// nodes respond, and at most for the TTL of a long lock.
//
// The times do not depend on the library's own events. Otherwise a bug that keeps a node from ever voting again would
// excuse itself.
func (r run) blockedCatchUps() outages {
	waits := make(outages, r.plan.Nodes)
	longTTL := r.longestLongTTL()
	if longTTL == 0 {
		return waits
	}
	unresponsive := r.unresponsiveTimes()
	anyUnresponsive := unresponsive.ofAtLeast(1)
	quarantines := make(outages, r.plan.Nodes)
	notVoting := r.unresponsiveTimes()
	for rec, f := range r.faults {
		if r.plan.Forgets(f.Kind) {
			quarantine := interval{rec.Call, rec.Return + stage.Settling + stage.Voting(r.plan)}
			quarantines.add(rec.Nodes, quarantine)
			notVoting.add(rec.Nodes, quarantine)
		}
	}
	tooFewVote := notVoting.ofAtLeast(r.plan.Nodes/2 + 1)
	for i, ofNode := range quarantines {
		for _, quarantine := range ofNode {
			laterOutages := endingAfter(anyUnresponsive, quarantine.to-stage.Voting(r.plan))
			if len(laterOutages) == 0 || !touches(tooFewVote, quarantine) {
				continue
			}
			// The expiry that the nodes record for long locks is rounded up by at most a tenth.
			longest := interval{quarantine.from, quarantine.to + longTTL*11/10}
			for _, s := range laterOutages {
				if s.from < quarantine.to {
					waits[i] = append(waits[i], interval{longest.from, min(longest.to, s.to+stage.Settling)})
				}
			}
		}
	}
	return waits
}

// splitOffLongLocks separates the calls for ordinary locks from the calls for long locks. It omits an empty list.
func splitOffLongLocks(calls []history.Record) [][]history.Record {
	var short, long []history.Record
	for _, c := range calls {
		if workload.IsLongLock(c.Name) {
			long = append(long, c)
		} else {
			short = append(short, c)
		}
	}
	return slices.DeleteFunc([][]history.Record{short, long}, func(part []history.Record) bool { return part == nil })
}

// forName returns the history with the bounds for the named lock. A stale key that a fault has left on a node blocks a
// long lock for its long TTL, including on the nodes that copy the key. It does not block other locks.
func (r run) forName(name string) run {
	r.plan = stage.ForName(r.plan, name)
	r.keyLife = keyLife(r.plan)
	return r
}

// outlasted counts the long locks that stayed safe while a majority of the nodes lost their data, one after the other.
// Such a lock can have survived only by being copied between nodes.
func (r run) outlasted() (holds int) {
	if !r.hasPlan || r.longestLongTTL() == 0 {
		return 0
	}
	dataLoss := r.dataLossTimes()
	for _, h := range history.Held(r.truncateHoldsAtRisk().records) {
		isWithinHold := func(s interval) bool { return s.from > h.Return && s.to < history.End(h) }
		nodes := 0
		for _, ofNode := range dataLoss {
			countIf(&nodes, slices.ContainsFunc(ofNode, isWithinHold))
		}
		countIf(&holds, r.mayBeLong(h) && nodes > r.plan.Nodes/2)
	}
	return holds
}
