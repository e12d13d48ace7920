package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// splitPermits returns one interval for each permit that the nodes may have handed off differently. A waiter that
// receives a permit from a minority keeps it there for up to two grace periods (R13).
func splitPermits(calls []*call, moves []interval, permits int, b bounds) (kept []interval) {
	raced := racingReleases(calls, moves, b)
	var split []interval
	for _, c := range raced {
		// The split starts with the release, because any grant from then on may be for this permit.
		split = append(split, interval{c.End, c.Freed + 2*b.grace + b.grant})
	}
	endSplitsAtGrants(split, calls, permits)
	for i, c := range raced {
		// The interval starts when the holder stops counting as present, so that the permit is not counted twice.
		if from := c.blocksUntil + b.grant; from < split[i].to {
			kept = append(kept, interval{from, split[i].to})
		}
	}
	return kept
}

// racingReleases returns the holds whose release overlaps another release or a queue move, while a queued call accepts
// handoffs. They are sorted by the start of the release.
//
// One queued call is enough. Each node may hand it a different permit. While some nodes are down, the call can also
// block a permit by keeping it on a single node.
func racingReleases(calls []*call, moves []interval, b bounds) (raced []*call) {
	var releases, waits []interval
	for _, c := range calls {
		releases = append(releases, interval{c.End, c.Freed})
		mayHaveQueued := c.waits() && c.served-c.Call > b.round
		acceptsHandoff := c.Set == 0 && !c.uses(fault.FairFeature)
		if !mayHaveQueued || !acceptsHandoff {
			continue
		}
		wait := interval{c.Call, c.served}
		if c.gaveUp() {
			wait.to += b.round // The call returns before the nodes have removed its entry.
		}
		waits = append(waits, wait)
	}
	overlaps := slices.Concat(covered(releases, 2), intersection(releases, moves))
	races := intersection(overlaps, waits)
	for _, c := range calls {
		if c.Mode == history.Permit && touches(races, interval{c.End, c.Freed}) {
			raced = append(raced, c)
		}
	}
	slices.SortStableFunc(raced, func(x, y *call) int { return cmp.Compare(x.End, y.End) })
	return raced
}

// endSplitsAtGrants shortens the splits so that held and split permits together never exceed the number of permits.
// The history does not say which permit a call received, so it ends the splits that would expire first, which leaves
// the longest excuse. The splits must be sorted by their start.
func endSplitsAtGrants(split []interval, calls []*call, permits int) {
	var grants, ends []time.Duration
	for _, c := range calls {
		if c.Kind == history.Hold && c.Mode == history.Permit {
			grants = append(grants, c.served)
			ends = append(ends, max(c.served, history.End(c.Record)))
		}
	}
	slices.Sort(grants)
	slices.Sort(ends)
	var active []*interval
	started := 0
	for i, at := range grants {
		for ; started < len(split) && split[started].from <= at; started++ {
			active = append(active, &split[started])
		}
		active = slices.DeleteFunc(active, func(s *interval) bool { return s.to <= at })
		ended, _ := slices.BinarySearch(ends, at+1)
		held := max(0, i+1-ended)
		surplus := min(len(active), held+len(active)-permits)
		if surplus <= 0 {
			continue
		}
		slices.SortFunc(active, func(x, y *interval) int { return cmp.Compare(x.to, y.to) })
		for _, s := range active[:surplus] {
			s.to = at
		}
	}
}
