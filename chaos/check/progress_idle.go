package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// demand groups the waiting calls that request the same lock or the same set of locks.
//
// Idle time is checked per demand rather than per call. If a new call arrives every millisecond and gives up after 30
// ms, no call waits for long, and yet the lock may stay free forever.
type demand struct {
	// names is sorted.
	names []string
	// calls is sorted by the time of the call.
	calls []*call
}

// demands collects the waiting calls by the names that they want.
func (cc *callChecker) demands(calls []*call) (all []*demand) {
	byNames := make(map[string]*demand)
	for _, c := range calls {
		wanted := cc.namesOf(c)
		if !c.waits() || len(wanted) == 0 || !cc.steps.spend(len(wanted)) {
			continue
		}
		names := slices.Sorted(slices.Values(wanted))
		key := strings.Join(names, "\x00")
		if byNames[key] == nil {
			byNames[key] = &demand{names: names}
			all = append(all, byNames[key])
		}
		byNames[key].calls = append(byNames[key].calls, c)
	}
	return all
}

// findIdleLocks reports whether the locks of a demand stayed available for too long, and adds a finding for each such
// interval.
func (bc *boundsChecker) findIdleLocks(d *demand) (found bool) {
	var unserved []interval
	for _, c := range d.calls {
		unserved = append(unserved, bc.unservedTimes(c, d.names)...)
	}
	for _, idle := range covered(unserved, 1) {
		if len(bc.found) >= maxFindings {
			break
		}
		allowed := bc.allowance(d, idle)
		if rejoin := bc.lastRejoin(d, interval{idle.from, min(idle.to, idle.from+allowed)}); rejoin > 0 {
			allowed = max(allowed, rejoin-idle.from+bc.allowance(d, interval{rejoin, idle.to}))
		}
		if idle.to-idle.from <= allowed || bc.toleratesIdleTime(d, idle, allowed) || bc.steps < 0 {
			continue
		}
		found = true
		c := bc.firstUnserved(d, idle)
		available := interval{idle.from, idle.to + bc.grant}
		bc.found.add(Idle, recordList(c.Record),
			"%s remained available from %v to %v while clients that could reach a quorum were "+
				"waiting; the first was %s, waiting since %v (limit %v)",
			strings.Join(d.names, " and "), available.from, available.to, clientLabel(c.Record), c.Call, allowed+bc.grant)
		bc.found.locateLast(available)
		bc.excuseIfStalled(bc.found, available)
	}
	return found
}

// unservedTimes returns the intervals in which a call was queued and all its locks were available, and yet the call was
// not served within the bound for a grant.
func (bc *boundsChecker) unservedTimes(c *call, names []string) (times []interval) {
	for _, wait := range within(bc.applies(c.Client), interval{c.Call, c.served}) {
		if queued := (interval{wait.from + bc.enqueue, wait.to - bc.grant}); queued.from < queued.to {
			times = append(times, queued)
		}
		if !bc.steps.spend(1) {
			return nil
		}
	}
	for _, name := range names {
		var spare []interval
		for _, s := range times {
			spare = append(spare, within(bc.indexes[name].spare[c.Mode], s)...)
		}
		times = spare
		if !bc.steps.spend(1 + len(times)) {
			return nil
		}
	}
	return times
}

// firstUnserved returns the earliest call of a demand that could have acquired its locks during an idle interval.
func (bc *boundsChecker) firstUnserved(d *demand, idle interval) *call {
	for _, c := range d.calls {
		if touches(bc.unservedTimes(c, d.names), idle) {
			return c
		}
	}
	// This is reached only if the budget is exhausted.
	return d.calls[0]
}

// allowance returns how long the locks of a demand may be continuously idle. It allows one reservation and one stall
// for each lock, one backoff and a few wasted turns, however many sets wait and however many calls give up.
func (bc *boundsChecker) allowance(d *demand, idle interval) (allowed time.Duration) {
	wasted := 0
	for _, name := range d.names {
		index := bc.indexes[name]
		allowed += bc.reservation(index, d, idle)
		allowed += bc.stall(index, idle)
		wasted = max(wasted, index.giveUpsBetween(idle.from, idle.to+bc.grant))
	}
	if bc.backoff > 0 && bc.mayBackOff(d, idle.from) {
		allowed += bc.backoff
	}
	mostWasted := maxWastedTurns
	if bc.cancelsCalls() {
		mostWasted = maxWastedTurnsWithoutDeadlines
	}
	return allowed + time.Duration(min(wasted, mostWasted))*bc.grant
}

// stall returns how long a stalled queue may keep a lock idle (R14). That takes an earlier waiter whose polls may reach
// a majority, but not a healthy one: a stale key there can keep the waiter from using its turn.
//
// Any call of such a client, even a TryLock or a set, can also keep keys on a minority of the nodes until its stall
// timeout (R7). That timeout is shorter than a stall of the queue, so the same allowance covers it.
func (bc *boundsChecker) stall(index *callIndex, idle interval) (longest time.Duration) {
	if contains(bc.health.noClientFault, idle) {
		return 0 // All clients reach the same nodes.
	}
	for _, c := range index.calls {
		if c.Call >= idle.from || !bc.steps.spend(1) {
			break
		}
		if c.served <= idle.from {
			continue
		}
		stalled := interval{idle.from, min(idle.to, c.served, idle.from+stallHeartbeats*bc.heartbeat)}
		mayBeQueued := len(bc.health.whilePresent(c.Client, stalled)) > 0
		if mayBeQueued && !contains(bc.health.majority(c.Client), stalled) {
			longest = max(longest, stalled.to-stalled.from)
		}
	}
	return longest
}

// reservation returns the longest time for which a waiting set may withhold a lock from the demand d. The index
// contains the calls for that lock.
//
// A Fair set does not yield together with an ordinary set (R14), so one reservation of each kind may add up.
func (bc *boundsChecker) reservation(index *callIndex, d *demand, idle interval) time.Duration {
	var ordinary, fair, untilLastServed time.Duration
	for _, set := range index.sets {
		if set.Call >= idle.to || !bc.steps.spend(1) {
			break
		}
		if set.served <= idle.from || !bc.wantsMoreThan(set, d) {
			continue
		}
		untilServed := set.served - idle.from
		untilLastServed = max(untilLastServed, untilServed)
		reserved := bc.reservationOf(set, idle)
		if reserved > bc.shortReservation {
			reserved += bc.reservedBeforeRejoining(set, idle)
		}
		length := min(bc.enqueue+reserved+bc.grant, untilServed)
		if set.uses(fault.FairFeature) {
			fair = max(fair, length)
		} else {
			ordinary = max(ordinary, length)
		}
	}
	return min(ordinary+fair, untilLastServed)
}

// wantsMoreThan reports whether a set requests a lock outside the demand. Otherwise it could be served whenever the
// demand could, and has no reason to reserve.
func (bc *boundsChecker) wantsMoreThan(set *call, d *demand) bool {
	names := bc.namesOf(set)
	bc.steps.spend(len(names))
	return len(names) < set.Set || slices.ContainsFunc(names, func(name string) bool {
		_, wanted := slices.BinarySearch(d.names, name)
		return !wanted
	})
}

// reservationOf returns the longest reservation that a set may have in an idle time.
//
// A reservation grows only when the set sees each of its locks free. If a writer holds one of them throughout the idle
// time, only the wait before that writer's grant counts. For example, if the set calls at 0 and the writer acquires the
// lock at 400 ms, one long reservation can have expired but not two, however long the writer holds the lock.
func (bc *boundsChecker) reservationOf(set *call, idle interval) time.Duration {
	if set.uses(fault.FairFeature) {
		return bc.fairReservation(idle.from - set.Call)
	}
	lastSeenFree := max(idle.from, set.Call+1)
	for _, name := range bc.namesOf(set) {
		if writer := bc.indexes[name].writerAt(idle.to); writer != nil {
			lastSeenFree = min(lastSeenFree, writer.served)
		}
	}
	waited := lastSeenFree - set.Call
	if waited <= 0 {
		return bc.shortReservation
	}
	reserved := laterReservation
	for waited >= reserved && reserved < never/reservationGrowth {
		waited -= reserved
		reserved *= reservationGrowth
	}
	return min(reserved, max(bc.ttl, laterReservation)) + bc.grace
}

// reservedBeforeRejoining returns how much of a short reservation may precede the long reservation of a set.
//
// A set that has given way at one lock can reserve a second lock while it waits for the holder of a third. If that holder
// releases before the short reservation ends, the set rejoins the first queue and starts its long reservation, without
// yielding the second lock in between (R14). A Fair set keeps its current reservation instead.
func (bc *boundsChecker) reservedBeforeRejoining(set *call, idle interval) (longest time.Duration) {
	if set.Set < 3 || set.Call >= idle.from || set.uses(fault.FairFeature) {
		return 0
	}
	short := firstReservation + bc.grace
	for _, name := range bc.namesOf(set) {
		writer := bc.indexes[name].writerAt(idle.from)
		if writer != nil && writer.blocksUntil <= idle.from+bc.enqueue+short {
			longest = max(longest, writer.blocksUntil-idle.from)
		}
	}
	return min(longest, short)
}

// fairReservation returns the longest reservation of a Fair set after the given wait. Such a reservation grows without
// a limit.
func (bc *boundsChecker) fairReservation(waited time.Duration) time.Duration {
	reserved := max(10*bc.heartbeat, laterReservation)
	for waited >= reserved && reserved < never/reservationGrowth {
		waited -= reserved
		reserved *= reservationGrowth
	}
	return reserved + bc.grace
}
