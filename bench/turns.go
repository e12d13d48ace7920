package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// This file contains the suite that checks waiting behaviour against targets. The measurements are in turns_*.go.

// target is the result that a row must achieve.
type target struct {
	description string
	template    string // cell template for table.set
	key         string // result that is passed to met
	met         func(float64) bool
}

func atLeast(bound float64) func(float64) bool { return func(x float64) bool { return x >= bound } }
func atMost(bound float64) func(float64) bool  { return func(x float64) bool { return x <= bound } }

var (
	utilizationTarget = target{"85 % or more", "${percent.1} %", "percent", atLeast(85)}
	throughputTarget  = target{"0.9 or more", "${ratio.2} (${rate.0} of ${base.0} per second)", "ratio", atLeast(0.9)}
	longestWaitTarget = target{"500 ms at most", "${longest.0} ms[ (worst ${worst.0})]", "longest", atMost(500)}
	overrunTarget     = target{"1 round trip at most", "${overrun.2} round trips[ (worst ${worst.2})]", "overrun", atMost(1)}
	serverCostTarget  = target{"1.5 at most", "${ratio.2} (${us.0} vs. ${base.0} µs)", "ratio", atMost(1.5)}

	medianWaitTarget         = target{"50 ms at most", "${median.0} ms[ (worst ${worst.0})]", "median", atMost(50)}
	jobCountTarget           = target{"200 or more", "${jobs.0} jobs", "jobs", atLeast(200)}
	acquiredTarget           = target{"lock acquired", "${longest.0} ms[ (worst ${worst.0})]", "longest", atMost(ms(giveUpAfter))}
	deadlineThroughputTarget = target{"0.8 or more", throughputTarget.template, "ratio", atLeast(0.8)}
	fairnessTarget           = target{"2 % at most", "${percent.1} % (${rate.0} grants per second)", "percent", atMost(2)}

	manyHostsTarget     = target{"0.75 or more", "${ratio.2} (${rate.0} of ${base.0} per second; redsync ${redsync.1})", "ratio", atLeast(0.75)}
	behindRedsyncTarget = target{"250 ms at most", "${longest.0} ms ([worst ${worst.0}; ]redsync ${redsync.0} ms)", "longest", atMost(250)}
)

// Only some rows report these results. They are constants because a misspelt optional key would go unnoticed.
const (
	violationsKey = "surplus" // It counts how often there were too many holders.
	refusedKey    = "refused" // The library rejected the task, so nothing else was measured.
)

// turnsRow is one row of the suite. measure must return the results that the target uses, and a "failed" count.
type turnsRow struct {
	name    string
	target  target
	measure func(duration time.Duration) numbers
}

var turnsRows = []turnsRow{
	{"in use: 10 permits, held for 60 ms", utilizationTarget, permitUtilization(10, 10*roundTrip)},
	{"in use: 100 permits, held for 60 ms", utilizationTarget, permitUtilization(100, 10*roundTrip)},
	{"in use: 100 permits, held for 90 ms", utilizationTarget, permitUtilization(100, 15*roundTrip)},
	{"in use: 1,000 permits, held for 600 ms so that two cores can serve the rate", utilizationTarget, permitUtilization(1000, 100*roundTrip)},
	{"grants: 100 clients against 10, at 10 permits", throughputTarget, contendedPermitRate},
	{"longest wait: a set of 2 names, behind 3 clients on each", longestWaitTarget, longestWait(equidistant, setOfTwo, 6, eitherName)},
	{"longest wait: a set of 2 names, behind 6 readers of one", longestWaitTarget, longestWait(equidistant, setOfTwo, 6, reader)},
	{"longest wait: 8 of 10 permits, behind 9 clients", longestWaitTarget, longestWait(equidistant, permitsOfTen(8), 9, permitOfTen)},
	{"longest wait: a lock from twice as far, behind 1 client", longestWaitTarget, longestWait(oneDistant, writer(), 1, writer())},
	{"overrun: a lock", overrunTarget, overrun(writer(), writer(), 0)},
	{"overrun: a lock, one node hung", overrunTarget, overrun(writer(), writer(), 1)},
	{"overrun: `Fair`", overrunTarget, overrun(writer(redlock.Fair()), writer(), 0)},
	{"overrun: `Fair`, one node hung", overrunTarget, overrun(writer(redlock.Fair()), writer(), 1)},
	{"overrun: a permit", overrunTarget, overrun(permitOfTen, permitsOfTen(10), 0)},
	{"overrun: a permit, one node hung", overrunTarget, overrun(permitOfTen, permitsOfTen(10), 1)},
	{"overrun: a set", overrunTarget, overrun(setOfTwo, writer(), 0)},
	{"overrun: a set, one node hung", overrunTarget, overrun(setOfTwo, writer(), 1)},
	{"overload: one name, sixfold, against its best rate", throughputTarget, overload},
	{"server cost: 10,000 permits against 1,000, a tenth free", serverCostTarget, largeSemaphoreCost(90)},
	{"server cost: 10,000 permits against 1,000, none free", serverCostTarget, largeSemaphoreCost(100)},
	{"transfers: median wait beside a held account", medianWaitTarget, transfers()},
	{"transfers: the same, and all lock one account for fees", medianWaitTarget, transfers("bench:fees")},
	{"free name: 30 waiting sets want it too", longestWaitTarget, freeLockBehindSets},
	{"free name: a reader wants it, behind 2 sets that wait for the reader", acquiredTarget, readerBehindSets},
	{"nested locks: 1 worker beside 5 with sets, in 8 s", jobCountTarget, nestedLocksWithSets},
	{"deadlines: an overloaded lock, against `Wait`", deadlineThroughputTarget, deadlinesAgainstWait(writer())},
	{"deadlines: an overloaded set, against `Wait`", deadlineThroughputTarget, deadlinesAgainstWait(setOfTwo)},
	{"overtaken: `Fair` calls for 10 permits", fairnessTarget, overtakenPermits},
	{"many hosts: an overloaded name, 50 Lockers against 3, with `Wait`", manyHostsTarget, manyHostsAgainstFew(limitedByWait)},
	{"many hosts: an overloaded name, 50 Lockers against 3, with deadlines", manyHostsTarget, manyHostsAgainstFew(limitedByDeadline)},
	{"behind redsync: longest wait for a name held for 20 ms", behindRedsyncTarget, behindRedsync()},
	{"behind redsync: the same, with best effort", behindRedsyncTarget, behindRedsync(redlock.WithBestEffort())},
}

func turnsSuite(r *run) {
	rows := slices.DeleteFunc(slices.Clone(turnsRows), func(row turnsRow) bool { return !r.selects(row.name) })
	all := r.interleave("turns", len(rows), func(i int) numbers { return rows[i].measure(r.duration) })
	met := 0
	for i, row := range rows {
		if r.setTargetRow(row.name, row.target, all[i]) {
			met++
		}
	}
	r.note("%d of %d targets met. A proxy adds a round-trip time of %v, %v or %v to each of three nodes. The last "+
		"column shows PING latency through the proxy during the measurement (p50 / p99 in ms). Longest waits and "+
		"overruns are medians of the per-round maximums. A row misses its target if a call fails in any round. %s",
		met, len(rows), shortTrip, roundTrip, backlogTrip, r.setupNote())
	if slices.ContainsFunc(all, func(s series) bool { return s.having(violationsKey).sum(violationsKey) > 0 }) {
		abortOnError(errors.New("mutual exclusion violated: too many concurrent holders"))
	}
}

// setTargetRow fills a row and reports whether it meets its target.
func (t *table) setTargetRow(row string, goal target, s series) bool {
	if len(s.having(refusedKey)) > 0 {
		t.set(row, "measured", "rejected", numbers{refusedKey: 1})
		t.setVerdict(row, goal, false)
		t.set(row, "round trip", "–", nil)
		return false
	}
	n := numbers{}
	for key := range s[0] {
		n[key] = s.median(key)
	}
	n["worst"] = s.max(goal.key)
	n["failed"] = s.sum("failed")
	n[violationsKey] = s.having(violationsKey).sum(violationsKey)
	template := goal.template + "|${failed.0} failed"
	if n.get(violationsKey) > 0 {
		template = fmt.Sprintf("**too many holders, %.0f×**; %s", n.get(violationsKey), template)
	}
	trip := "loopback"
	if n.has("trip_p50") {
		trip = n.format("$trip_p50 / $trip_p99")
	}
	met := goal.met(n.get(goal.key)) && n.get("failed") == 0 && n.get(violationsKey) == 0
	t.set(row, "measured", template, n)
	t.setVerdict(row, goal, met)
	t.set(row, "round trip", trip, nil)
	return met
}

func (t *table) setVerdict(row string, goal target, met bool) {
	verdict := "**no**"
	if met {
		verdict = "yes"
	}
	t.set(row, "aim", goal.description, nil)
	t.set(row, "met", verdict, nil)
}
