package check

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// callIndex contains all calls for one lock, with precomputed intervals, so that checking one call needs no pass over
// the others. The key of each map is the mode of the call being checked.
type callIndex struct {
	// calls is sorted by the time of the call.
	calls []*call
	// sets has the waiting calls that ask for a set of names.
	sets []*call
	// writes has the exclusive holds, in the order in which they were granted.
	writes []*call
	// giveUps lists the times when waiters for a lock gave up, in order.
	giveUps []time.Duration
	// spare lists the intervals in which the lock was available and no call acquired it within the bound for a grant.
	spare map[history.Mode][]interval
	// contended lists the intervals in which a non-blocking call may fail because of other holders or callers.
	contended map[history.Mode][]interval
	// splits lists the times when the name or a permit may be split among callers.
	splits []interval
	order  grantOrder
}

// newCallIndex prepares the calls for a name.
//
// A hold counts as using the name from b.grant before its grant. So if 9 of 100 permits are held at some moment, and 8
// more are granted within b.grant, then 83 were spare at that moment. It would be wrong to ask only whether some permit
// is free all the time, because in a busy semaphore a permit is always on its way to a waiter.
//
// A waiter for a permit that gives up also counts as use, since the nodes may just have chosen it. A waiter for a lock
// that gives up does not count, because a stream of such waiters would hide that the lock is free. Fair calls for
// permits are served one or two at a time, so no permit is spare during the turn of such a call.
func newCallIndex(calls []*call, rejoins []interval, b bounds, h health) *callIndex {
	moves := queueMoves(calls, rejoins, b)
	index := &callIndex{calls: calls, splits: splits(calls, moves, b), order: newGrantOrder(calls)}
	permits := 1
	var used, present, writers, fairTurns []interval
	for _, c := range calls {
		permits = max(permits, c.Permits)
		if c.Set > 0 && c.waits() {
			index.sets = append(index.sets, c)
		}
		if c.Kind == history.Hold && c.Mode == history.Exclusive {
			index.writes = append(index.writes, c)
		}
		if c.Kind == history.Hold || c.Granted > 0 || c.waits() && c.Mode == history.Permit {
			used = append(used, interval{c.served - b.grant, c.blocksUntil})
		} else if c.waits() {
			index.giveUps = append(index.giveUps, c.served)
		}
		if c.isJoined() {
			used = append(used, joinedUse(c, b))
		}
		if c.Mode == history.Permit && c.waits() && c.uses(fault.FairFeature) {
			fairTurns = append(fairTurns, interval{c.served - b.grant, c.served})
		}
		present = append(present, h.whilePresent(c.Client, interval{c.Call, c.blocksUntil + b.grant})...)
		if c.Mode == history.Exclusive {
			// A writer blocks later readers even while it is only waiting.
			writers = append(writers, h.whilePresent(c.Client, interval{c.Call - b.grant, c.blocksUntil + b.grant})...)
		}
	}
	slices.Sort(index.giveUps)
	slices.SortStableFunc(index.writes, func(a, b *call) int { return cmp.Compare(a.served, b.served) })
	unused := outside(slices.Concat(used, index.splits))
	index.spare = map[history.Mode][]interval{
		history.Exclusive: unused,
		history.Shared:    covered(append(outside(slices.Concat(writers, index.splits)), unused...), 1),
		history.Permit:    outside(slices.Concat(covered(used, permits), nearlyFull(used, permits, index.splits), fairTurns)),
	}
	// The thresholds allow for the fact that present includes the call being checked.
	index.contended = map[history.Mode][]interval{
		history.Exclusive: covered(present, 2),
		history.Shared:    covered(writers, 1),
		history.Permit:    covered(append(present, splitPermits(calls, moves, permits, b)...), permits+1),
	}
	return index
}

// giveUpsBetween returns how many waiters gave up after one time and before another.
func (index *callIndex) giveUpsBetween(after, before time.Duration) int {
	first, _ := slices.BinarySearch(index.giveUps, after+1)
	end, _ := slices.BinarySearch(index.giveUps, before)
	return end - first
}

// writerAt returns the call that holds the name exclusively at a time, or nil.
func (index *callIndex) writerAt(at time.Duration) *call {
	granted := sort.Search(len(index.writes), func(i int) bool { return index.writes[i].served > at })
	if granted == 0 || history.End(index.writes[granted-1].Record) < at {
		return nil
	}
	return index.writes[granted-1]
}

// queueMoves returns the times at which the nodes may disagree about the waiters, because one enters or leaves the
// queues. That includes a set that returns to them at one of the times in rejoins.
func queueMoves(calls []*call, rejoins []interval, b bounds) []interval {
	moves := slices.Clone(rejoins)
	for _, c := range calls {
		if c.waits() {
			moves = append(moves, interval{c.Call, min(c.Call+b.enqueue, c.served)})
		}
		if c.gaveUp() {
			// The key may still be handed off after the release has returned.
			moves = append(moves, interval{c.served - b.leavesQueuesWithin(c), c.served + b.round})
		}
		if c.demotable.from < c.demotable.to {
			// A waiter that is demoted leaves the queues and enters them again.
			moves = append(moves, interval{c.demotable.from, min(c.demotable.to+b.enqueue, c.served)})
		}
	}
	return moves
}

// splits returns the times at which the nodes may have given a name or a permit to different callers. A split needs no
// fault, only two requests that reach the nodes in different orders. A release can race with one of the queue moves.
// For permits, any two releases or first rounds can race as well.
func splits(calls []*call, moves []interval, b bounds) []interval {
	var releases, forPermits []interval
	for _, c := range calls {
		release := interval{c.End, c.Freed}
		releases = append(releases, release)
		if c.Mode == history.Permit {
			forPermits = append(forPermits, release, interval{c.Call, min(c.Call+b.round, c.served)})
		}
	}
	races := intersection(releases, moves)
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

// nearlyFull returns the times at which splits explain all unused permits. Splits may explain two permits or a tenth of
// the permits, whichever is more, because the requests for a large semaphore overlap all the time.
func nearlyFull(used []interval, permits int, splits []interval) []interval {
	least := permits - max(2, permits/10)
	if least < 1 {
		return splits
	}
	return covered(append(covered(used, least), splits...), 2)
}
