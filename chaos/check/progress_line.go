package check

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// line is all calls for one name, prepared so that judging one of them takes no pass over the others.
// Its maps go by the mode of the call that is judged.
type line struct {
	calls []*call // in the order in which they were made
	sets  []*call // those of them that are waiting sets
	// writes has the exclusive holds, in the order in which they were granted.
	writes []*call
	// giveUps has the times at which waiters for a lock gave up, in order.
	giveUps []time.Duration
	// spare has the moments at which there was room, and within the bound for a grant nobody took it.
	spare map[history.Mode][]stretch
	// crowded has the times at which a try may fail, since too many others hold or ask.
	crowded map[history.Mode][]stretch
	// splits has the times at which the name or a permit may be split among callers.
	splits []stretch
	order  order
}

// newLine prepares the calls for a name.
//
// A hold counts as use from the bound for a grant before it was granted. So if 9 of 100 permits are
// held at some moment, and 8 more are granted within the bound, then 83 were spare at that moment.
// It would be wrong to ask whether a permit is free all the time: in a busy semaphore one is always
// on its way to a waiter. A waiter for a permit that gives up counts likewise, since it may just have
// been chosen. One for a lock does not, or a stream of them would hide that the lock is free.
// Fair calls for permits are served one or two at a time, so no permit is spare while it is the turn of such a call.
func newLine(calls []*call, b bounds, h health) *line {
	l := &line{calls: calls, splits: splits(calls, b), order: newOrder(calls)}
	permits := 1
	var used, present, writers, fairTurns []stretch
	for _, c := range calls {
		permits = max(permits, c.Permits)
		if c.Set > 0 && c.waits() {
			l.sets = append(l.sets, c)
		}
		if c.Kind == history.Hold && c.Mode == history.Exclusive {
			l.writes = append(l.writes, c)
		}
		if c.Kind == history.Hold || c.Granted > 0 || c.waits() && c.Mode == history.Permit {
			used = append(used, stretch{c.served - b.grant, c.gone})
		} else if c.waits() {
			l.giveUps = append(l.giveUps, c.served)
		}
		if c.Mode == history.Permit && c.waits() && c.uses(fault.FairFeature) {
			fairTurns = append(fairTurns, stretch{c.served - b.grant, c.served})
		}
		present = append(present, h.whilePresent(c.Client, stretch{c.Call, c.gone + b.grant})...)
		if c.Mode == history.Exclusive { // Readers stay behind a writer that only waits, too.
			writers = append(writers, h.whilePresent(c.Client, stretch{c.Call - b.grant, c.gone + b.grant})...)
		}
	}
	slices.Sort(l.giveUps)
	slices.SortStableFunc(l.writes, func(a, b *call) int { return cmp.Compare(a.served, b.served) })
	unused := outside(slices.Concat(used, l.splits))
	l.spare = map[history.Mode][]stretch{
		history.Exclusive: unused,
		history.Shared:    covered(append(outside(slices.Concat(writers, l.splits)), unused...), 1),
		history.Permit:    outside(slices.Concat(covered(used, permits), nearlyFull(used, permits, l.splits), fairTurns)),
	}
	l.crowded = map[history.Mode][]stretch{ // The try itself is among those present.
		history.Exclusive: covered(present, 2),
		history.Shared:    covered(writers, 1),
		history.Permit:    covered(present, permits+1),
	}
	return l
}

// giveUpsBetween returns how many waiters gave up after one time and before another.
func (l *line) giveUpsBetween(after, before time.Duration) int {
	first, _ := slices.BinarySearch(l.giveUps, after+1)
	end, _ := slices.BinarySearch(l.giveUps, before)
	return end - first
}

// writerAt returns the call that holds the name exclusively at a time, or nil.
func (l *line) writerAt(at time.Duration) *call {
	granted := sort.Search(len(l.writes), func(i int) bool { return l.writes[i].served > at })
	if granted == 0 || history.End(l.writes[granted-1].Record) < at {
		return nil
	}
	return l.writes[granted-1]
}

// splits returns the times at which a name or a permit may be split among callers. That takes no fault,
// only requests that reach the nodes in different orders: a release and a waiter that enters or
// leaves the queues, or two releases or first rounds for permits.
func splits(calls []*call, b bounds) []stretch {
	var releases, moves, forPermits []stretch
	for _, c := range calls {
		release := stretch{c.End, c.Freed}
		releases = append(releases, release)
		if c.waits() {
			moves = append(moves, stretch{c.Call, min(c.Call+b.enqueue, c.served)})
		}
		if c.waits() && c.Kind == history.Try {
			moves = append(moves, stretch{c.served - b.round, c.served + b.round})
		}
		if c.Mode == history.Permit {
			forPermits = append(forPermits, release, stretch{c.Call, min(c.Call+b.round, c.served)})
		}
	}
	races := covered(append(covered(releases, 1), covered(moves, 1)...), 2)
	races = append(races, covered(forPermits, 2)...)
	cost := b.lockSplit
	if len(forPermits) > 0 {
		cost = b.permitSplit
	}
	for i := range races {
		races[i].to += cost
	}
	return covered(races, 1)
}

// nearlyFull returns the times at which splits explain all permits that are not used.
// They explain two, or a tenth of all: the requests for a large semaphore overlap all the time.
func nearlyFull(used []stretch, permits int, splits []stretch) []stretch {
	least := permits - max(2, permits/10)
	if least < 1 {
		return splits
	}
	return covered(append(covered(used, least), splits...), 2)
}
