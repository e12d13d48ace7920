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

// This file has what long locks promise less than others (R19).

// longestLongTTL returns the longest TTL of a long lock in the plan, or 0 if it has none.
func (r run) longestLongTTL() time.Duration {
	longest := slices.Max(append([]time.Duration{r.plan.LongTTL}, r.plan.TTLs...))
	if longest <= r.lowestMaxTTLUntil(never) {
		return 0
	}
	return longest
}

// mayBeLong says whether a hold may have been that of a long lock.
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

// lowestMaxTTLUntil returns the lowest MaxTTL that the fleet has had by a time.
func (r run) lowestMaxTTLUntil(end time.Duration) time.Duration {
	lowest := max(r.plan.TTL, r.plan.MaxTTL)
	for rec, f := range r.faults {
		if f.Kind == fault.SetMaxTTL && rec.Call <= end {
			lowest = min(lowest, f.By)
		}
	}
	return lowest
}

// whileSafe returns the history as far as C1 is claimed for it: the hold of a long lock ends when it is first at risk.
// A maintenance plan claims that none ever is.
func (r run) whileSafe() run {
	if !r.hasPlan || r.longestLongTTL() == 0 || r.plan.ClaimsRoutine() {
		return r
	}
	risks := r.risks()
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

// risks returns the times at which a long lock may be forgotten. A history does not say which nodes have a lock, only
// that a majority has. So the lock is at risk while each node of some majority has lost its data and not caught up,
// or is silent. Silence alone takes nothing away: at least one of them has lost its data.
func (r run) risks() []stretch {
	emptied := r.emptied()
	unhelpful := r.silences()
	for i := range unhelpful {
		unhelpful[i] = append(unhelpful[i], emptied[i]...)
	}
	return covered(append(unhelpful.ofAtLeast(r.plan.Nodes/2+1), emptied.ofAtLeast(1)...), 2)
}

// emptied returns for each node the times from a loss of its data until a client has seen it vote again.
func (r run) emptied() outages {
	settled := make(map[int][]time.Duration)
	for _, e := range r.of(history.Event) {
		if e.Text == string(redlock.NodeSettled) && len(e.Nodes) == 1 {
			settled[e.Nodes[0]] = append(settled[e.Nodes[0]], e.Call)
		}
	}
	for _, times := range settled {
		slices.Sort(times)
	}
	emptied := make(outages, r.plan.Nodes)
	for rec, f := range r.faults {
		if !r.plan.LosesData(f.Kind) {
			continue
		}
		for _, n := range rec.Nodes {
			// An event that comes much sooner than a quarantine ends is a late one about an earlier restart.
			next, _ := slices.BinarySearch(settled[n], rec.Call+r.plan.Least()/2)
			until := never
			if next < len(settled[n]) {
				until = settled[n][next]
			}
			emptied.add([]int{n}, stretch{rec.Call, until})
		}
	}
	return emptied
}

// silences returns for each node the times at which some client may get no answer from it.
func (r run) silences() outages {
	silent := make(outages, r.plan.Nodes)
	for rec, f := range r.faults {
		if f.Kind.Silent() {
			silent.add(rec.Nodes, stretch{rec.Call, rec.Return + stage.Settling})
		}
	}
	return silent
}

// waitsForSilentNodes returns for each node the times at which it may not vote after its quarantine, because it gets
// no copy of the long locks. That takes a silent node, and too few others that vote. It lasts until no node is silent,
// and at most for the TTL of a long lock. The library's own events play no part, or a node that never votes again
// would be its own excuse.
func (r run) waitsForSilentNodes() outages {
	waits := make(outages, r.plan.Nodes)
	longTTL := r.longestLongTTL()
	if longTTL == 0 {
		return waits
	}
	silent := r.silences()
	anySilent := silent.ofAtLeast(1)
	quarantines := make(outages, r.plan.Nodes)
	notVoting := r.silences()
	for rec, f := range r.faults {
		if r.plan.Forgets(f.Kind) {
			quarantine := stretch{rec.Call, rec.Return + stage.Settling + stage.Voting(r.plan)}
			quarantines.add(rec.Nodes, quarantine)
			notVoting.add(rec.Nodes, quarantine)
		}
	}
	tooFewVote := notVoting.ofAtLeast(r.plan.Nodes/2 + 1)
	for i, ofNode := range quarantines {
		for _, quarantine := range ofNode {
			silences := endingAfter(anySilent, quarantine.to-stage.Voting(r.plan))
			if len(silences) == 0 || !touches(tooFewVote, quarantine) {
				continue
			}
			// A note is rounded up by at most a tenth.
			longest := stretch{quarantine.from, quarantine.to + longTTL*11/10}
			for _, s := range silences {
				if s.from < quarantine.to {
					waits[i] = append(waits[i], stretch{longest.from, min(longest.to, s.to+stage.Settling)})
				}
			}
		}
	}
	return waits
}

// splitOffLongLocks returns the calls for the names of long locks apart from the others. No group is empty.
func splitOffLongLocks(calls []history.Record) [][]history.Record {
	var short, long []history.Record
	for _, c := range calls {
		if workload.IsLongLock(c.Name) {
			long = append(long, c)
		} else {
			short = append(short, c)
		}
	}
	return slices.DeleteFunc([][]history.Record{short, long}, func(group []history.Record) bool { return group == nil })
}

// forName returns the history with the bounds for a name. A value that a fault has left on a node blocks the name of a
// long lock for a long TTL, also on the nodes that copy it. It does not block other names.
func (r run) forName(name string) run {
	r.plan = stage.ForName(r.plan, name)
	r.keyLife = keyLife(r.plan)
	return r
}

// outlasted counts the long locks that were safe while a majority of the nodes lost their data, one after the other.
// Only a copy can have kept those.
func (r run) outlasted() (holds int) {
	if !r.hasPlan || r.longestLongTTL() == 0 {
		return 0
	}
	emptied := r.emptied()
	for _, h := range history.Held(r.whileSafe().records) {
		isWithinHold := func(s stretch) bool { return s.from > h.Return && s.to < history.End(h) }
		nodes := 0
		for _, ofNode := range emptied {
			count(&nodes, slices.ContainsFunc(ofNode, isWithinHold))
		}
		count(&holds, r.mayBeLong(h) && nodes > r.plan.Nodes/2)
	}
	return holds
}
