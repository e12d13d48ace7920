package check

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// demand is all waiting calls that want the same names: one name, or the same set.
//
// Idleness is judged for a demand, and not for each of its calls. If a new call comes every millisecond and gives up
// after 30 ms, none of them waits for long, and yet their name may stay free for ever.
type demand struct {
	// names is sorted.
	names []string
	// calls is sorted by the time of the call.
	calls []*call
}

// demands collects the waiting calls by the names that they want.
func (j *callJudge) demands(calls []*call) (all []*demand) {
	byNames := make(map[string]*demand)
	for _, c := range calls {
		wanted := j.namesOf(c)
		if !c.waits() || len(wanted) == 0 || !j.steps.spend(len(wanted)) {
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

// leftIdle reports whether the names of a demand stayed available for too long, and adds a finding for each such
// interval.
func (v *view) leftIdle(d *demand) (found bool) {
	var unserved []interval
	for _, c := range d.calls {
		unserved = append(unserved, v.couldUse(c, d.names)...)
	}
	for _, idle := range covered(unserved, 1) {
		if len(v.found) >= maxFindings {
			break
		}
		allowed := v.allowance(d, idle)
		if idle.to-idle.from <= allowed || v.toleratesIdleTime(d, idle, allowed) || v.steps < 0 {
			continue
		}
		found = true
		c := v.firstUnserved(d, idle)
		v.found.add(Idle, about(c.Record),
			"%s remained available from %v to %v while clients that could reach a quorum were "+
				"waiting; the first was %s, waiting since %v (limit %v)",
			strings.Join(d.names, " and "), idle.from, idle.to+v.grant, who(c.Record), c.Call, allowed+v.grant)
	}
	return found
}

// couldUse returns the times at which a call was queued and all its names were available, and yet the call was not
// served within the bound for a grant.
func (v *view) couldUse(c *call, names []string) (times []interval) {
	for _, wait := range within(v.applies(c.Client), interval{c.Call, c.served}) {
		if queued := (interval{wait.from + v.enqueue, wait.to - v.grant}); queued.from < queued.to {
			times = append(times, queued)
		}
		if !v.steps.spend(1) {
			return nil
		}
	}
	for _, name := range names {
		var spare []interval
		for _, s := range times {
			spare = append(spare, within(v.indexes[name].spare[c.Mode], s)...)
		}
		times = spare
		if !v.steps.spend(1 + len(times)) {
			return nil
		}
	}
	return times
}

// firstUnserved returns the earliest call of a demand that could have used its names in an idle time.
func (v *view) firstUnserved(d *demand, idle interval) *call {
	for _, c := range d.calls {
		if touches(v.couldUse(c, d.names), idle) {
			return c
		}
	}
	// This is reached only if the budget has run out.
	return d.calls[0]
}

// allowance returns how long the names of a demand may be idle without a break. It allows one reservation and one stall
// for each name, and a few wasted turns, however many sets wait and however many calls give up.
func (v *view) allowance(d *demand, idle interval) (allowed time.Duration) {
	wasted := 0
	for _, name := range d.names {
		l := v.indexes[name]
		allowed += v.reservation(l, d, idle)
		allowed += v.stall(l, idle)
		wasted = max(wasted, l.giveUpsBetween(idle.from, idle.to+v.grant))
	}
	mostWasted := maxWastedTurns
	if v.plan.Cancel || v.plan.MayUse(fault.DoFeature) { // The workload ends the wait of a Do by cancelling it.
		mostWasted = maxWastedTurnsWithoutDeadlines
	}
	return allowed + time.Duration(min(wasted, mostWasted))*v.grant
}

// stall returns how long a stalled queue may keep a lock idle (R14). That takes an earlier waiter whose polls may reach
// a majority, but not a healthy one: a stale key there can keep the waiter from using its turn.
//
// Any call of such a client, even a TryLock or a set, can also keep keys on a minority of the nodes until its stall
// timeout (R7). That timeout is shorter than a stall of the queue, so the same allowance covers it.
func (v *view) stall(l *callIndex, idle interval) (longest time.Duration) {
	if contains(v.health.noClientFault, idle) {
		return 0 // All clients reach the same nodes.
	}
	for _, c := range l.calls {
		if c.Call >= idle.from || !v.steps.spend(1) {
			break
		}
		if c.served <= idle.from {
			continue
		}
		stalled := interval{idle.from, min(idle.to, c.served, idle.from+stallHeartbeats*v.heartbeat)}
		mayBeQueued := len(v.health.whilePresent(c.Client, stalled)) > 0
		if mayBeQueued && !contains(v.health.majority(c.Client), stalled) {
			longest = max(longest, stalled.to-stalled.from)
		}
	}
	return longest
}

// reservation returns the longest time for which a waiting set may withhold a name from the demand d. The index l has
// the calls for that name.
//
// A Fair set does not give way together with an ordinary set (R14), so one reservation of each kind may add up.
func (v *view) reservation(l *callIndex, d *demand, idle interval) time.Duration {
	var ordinary, fair, untilLastServed time.Duration
	for _, set := range l.sets {
		if set.Call >= idle.to || !v.steps.spend(1) {
			break
		}
		if set.served <= idle.from || !v.wantsMoreThan(set, d) {
			continue
		}
		untilServed := set.served - idle.from
		untilLastServed = max(untilLastServed, untilServed)
		length := min(v.enqueue+v.reservationOf(set, idle)+v.grant, untilServed)
		if set.uses(fault.FairFeature) {
			fair = max(fair, length)
		} else {
			ordinary = max(ordinary, length)
		}
	}
	return min(ordinary+fair, untilLastServed)
}

// wantsMoreThan says whether a set wants a name outside of a demand. Otherwise it could be served whenever the demand
// could, and has no reason to reserve.
func (v *view) wantsMoreThan(set *call, d *demand) bool {
	names := v.namesOf(set)
	v.steps.spend(len(names))
	return len(names) < set.Set || slices.ContainsFunc(names, func(name string) bool {
		_, wanted := slices.BinarySearch(d.names, name)
		return !wanted
	})
}

// reservationOf returns the longest reservation that a set may have in an idle time.
//
// A reservation grows only when the set sees each of its names free. So what counts is how long the set had waited
// when a writer took one of its names who holds it throughout. Suppose a set calls at 0, and such a writer is granted
// at 400 ms. Then the set has had time for one long reservation in vain, but not for two, however long the writer holds.
func (v *view) reservationOf(set *call, idle interval) time.Duration {
	if set.uses(fault.FairFeature) {
		return v.fairReservation(idle.from - set.Call)
	}
	lastSeenFree := max(idle.from, set.Call+1)
	for _, name := range v.namesOf(set) {
		if writer := v.indexes[name].writerAt(idle.to); writer != nil {
			lastSeenFree = min(lastSeenFree, writer.served)
		}
	}
	waited := lastSeenFree - set.Call
	if waited <= 0 {
		return v.shortReservation
	}
	reserved := laterReservation
	for waited >= reserved && reserved < never/reservationGrowth {
		waited -= reserved
		reserved *= reservationGrowth
	}
	return min(reserved, max(v.ttl, laterReservation)) + v.grace
}

// fairReservation returns the longest reservation of a Fair set after the given wait. Such a reservation grows without
// a limit.
func (v *view) fairReservation(waited time.Duration) time.Duration {
	reserved := max(10*v.heartbeat, laterReservation)
	for waited >= reserved && reserved < never/reservationGrowth {
		waited -= reserved
		reserved *= reservationGrowth
	}
	return reserved + v.grace
}
