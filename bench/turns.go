package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// The suite that holds waiting against its aims. What it measures is in the other turns_*.go files.

// aim is what a row has to reach.
type aim struct {
	words  string
	figure string // The text of the cell, as table.set takes it.
	key    string // The number that is judged.
	met    func(float64) bool
}

func atLeast(bound float64) func(float64) bool { return func(x float64) bool { return x >= bound } }
func atMost(bound float64) func(float64) bool  { return func(x float64) bool { return x <= bound } }

var (
	wellUsed   = aim{"85 % or more", "${percent.1} %", "percent", atLeast(85)}
	keepsRate  = aim{"0.9 or more", "${ratio.2} (${rate.0} of ${base.0} per second)", "ratio", atLeast(0.9)}
	servedSoon = aim{"500 ms at most", "${longest.0} ms[ (worst ${worst.0})]", "longest", atMost(500)}
	endsOnTime = aim{"1 round trip at most", "${overrun.2} round trips[ (worst ${worst.2})]", "overrun", atMost(1)}
	keepsCost  = aim{"1.5 at most", "${ratio.2} (${us.0} vs. ${base.0} µs)", "ratio", atMost(1.5)}

	barelyWaits   = aim{"50 ms at most", "${median.0} ms[ (worst ${worst.0})]", "median", atMost(50)}
	keepsWorking  = aim{"200 or more", "${jobs.0} jobs", "jobs", atLeast(200)}
	isServed      = aim{"lock acquired", "${longest.0} ms[ (worst ${worst.0})]", "longest", atMost(ms(giveUpAfter))}
	keepsMostRate = aim{"0.8 or more", keepsRate.figure, "ratio", atLeast(0.8)}
	keepsOrder    = aim{"2 % at most", "${percent.1} % (${rate.0} grants per second)", "percent", atMost(2)}

	servesManyHosts = aim{"0.75 or more", "${ratio.2} (${rate.0} of ${base.0} per second; redsync ${redsync.1})", "ratio", atLeast(0.75)}
	keepsPace       = aim{"250 ms at most", "${longest.0} ms ([worst ${worst.0}; ]redsync ${redsync.0} ms)", "longest", atMost(250)}
)

// Only some rows report these results. They are constants because a misspelt optional key would go unnoticed.
const (
	surplusKey = "surplus" // It counts how often there were too many holders.
	refusedKey = "refused" // The library rejected the task, so nothing else was measured.
)

// turnsRow is one row of the suite. Its measure returns the numbers of its aim, and how many calls have "failed".
type turnsRow struct {
	name    string
	aim     aim
	measure func(each time.Duration) numbers
}

var turnsRows = []turnsRow{
	{"in use: 10 permits, held for 60 ms", wellUsed, inUse(10, 10*roundTrip)},
	{"in use: 100 permits, held for 60 ms", wellUsed, inUse(100, 10*roundTrip)},
	{"in use: 100 permits, held for 90 ms", wellUsed, inUse(100, 15*roundTrip)},
	{"in use: 1,000 permits, held for 600 ms so that two cores can serve the rate", wellUsed, inUse(1000, 100*roundTrip)},
	{"grants: 100 clients against 10, at 10 permits", keepsRate, grantsToMany},
	{"longest wait: a set of 2 names, behind 3 clients on each", servedSoon, longestWait(apart, setOfTwo, 6, eitherName)},
	{"longest wait: a set of 2 names, behind 6 readers of one", servedSoon, longestWait(apart, setOfTwo, 6, reader)},
	{"longest wait: 8 of 10 permits, behind 9 clients", servedSoon, longestWait(apart, permitsOfTen(8), 9, permitOfTen)},
	{"longest wait: a lock from twice as far, behind 1 client", servedSoon, longestWait(oneDistant, writer(), 1, writer())},
	{"overrun: a lock", endsOnTime, overrun(writer(), writer(), 0)},
	{"overrun: a lock, one node hung", endsOnTime, overrun(writer(), writer(), 1)},
	{"overrun: `Fair`", endsOnTime, overrun(writer(redlock.Fair()), writer(), 0)},
	{"overrun: `Fair`, one node hung", endsOnTime, overrun(writer(redlock.Fair()), writer(), 1)},
	{"overrun: a permit", endsOnTime, overrun(permitOfTen, permitsOfTen(10), 0)},
	{"overrun: a permit, one node hung", endsOnTime, overrun(permitOfTen, permitsOfTen(10), 1)},
	{"overrun: a set", endsOnTime, overrun(setOfTwo, writer(), 0)},
	{"overrun: a set, one node hung", endsOnTime, overrun(setOfTwo, writer(), 1)},
	{"overload: one name, sixfold, against its best rate", keepsRate, overload},
	{"server cost: 10,000 permits against 1,000, a tenth free", keepsCost, costOfMany(90)},
	{"server cost: 10,000 permits against 1,000, none free", keepsCost, costOfMany(100)},
	{"transfers: median wait beside a held account", barelyWaits, transfers()},
	{"transfers: the same, and all lock one account for fees", barelyWaits, transfers("bench:fees")},
	{"free name: 30 waiting sets want it too", servedSoon, freeNameBehindSets},
	{"free name: a reader wants it, behind 2 sets that wait for the reader", isServed, readerBehindSets},
	{"nested locks: 1 worker beside 5 with sets, in 8 s", keepsWorking, nestedBesideSets},
	{"deadlines: an overloaded lock, against `Wait`", keepsMostRate, deadlinesAgainstWait(writer())},
	{"deadlines: an overloaded set, against `Wait`", keepsMostRate, deadlinesAgainstWait(setOfTwo)},
	{"overtaken: `Fair` calls for 10 permits", keepsOrder, overtakenPermits},
	{"many hosts: an overloaded name, 50 Lockers against 3, with `Wait`", servesManyHosts, manyHostsAgainstFew(limitedByWait)},
	{"many hosts: an overloaded name, 50 Lockers against 3, with deadlines", servesManyHosts, manyHostsAgainstFew(limitedByDeadline)},
	{"behind redsync: longest wait for a name held for 20 ms", keepsPace, behindRedsync()},
	{"behind redsync: the same, with best effort", keepsPace, behindRedsync(redlock.WithBestEffort())},
}

func turns(r *run) {
	rows := slices.DeleteFunc(slices.Clone(turnsRows), func(row turnsRow) bool { return !r.selects(row.name) })
	all := r.inTurns("turns", len(rows), func(i int) numbers { return rows[i].measure(r.each) })
	met := 0
	for i, row := range rows {
		if r.setAgainstAim(row.name, row.aim, all[i]) {
			met++
		}
	}
	r.note("%d of %d targets met. A proxy adds a round-trip time of %v, %v or %v to each of three nodes. The last "+
		"column shows PING latency through the proxy during the measurement (p50 / p99 in ms). Longest waits and "+
		"overruns are medians of the per-round maximums. A row misses its target if a call fails in any round. %s", met, len(rows), shortTrip, roundTrip, backlogTrip, r.where())
	if slices.ContainsFunc(all, func(s series) bool { return s.having(surplusKey).sum(surplusKey) > 0 }) {
		check(errors.New("mutual exclusion violated: too many concurrent holders"))
	}
}

// setAgainstAim fills a row, and reports whether it meets its aim.
func (t *table) setAgainstAim(row string, a aim, s series) bool {
	if len(s.having(refusedKey)) > 0 {
		t.set(row, "measured", "rejected", numbers{refusedKey: 1})
		t.setVerdict(row, a, false)
		t.set(row, "round trip", "–", nil)
		return false
	}
	n := numbers{}
	for key := range s[0] {
		n[key] = s.median(key)
	}
	n["worst"] = s.max(a.key)
	n["failed"] = s.sum("failed")
	n[surplusKey] = s.having(surplusKey).sum(surplusKey)
	figure := a.figure + "|${failed.0} failed"
	if n.get(surplusKey) > 0 {
		figure = fmt.Sprintf("**too many holders, %.0f×**; %s", n.get(surplusKey), figure)
	}
	trip := "loopback"
	if n.has("trip_p50") {
		trip = n.format("$trip_p50 / $trip_p99")
	}
	met := a.met(n.get(a.key)) && n.get("failed") == 0 && n.get(surplusKey) == 0
	t.set(row, "measured", figure, n)
	t.setVerdict(row, a, met)
	t.set(row, "round trip", trip, nil)
	return met
}

func (t *table) setVerdict(row string, a aim, met bool) {
	verdict := "**no**"
	if met {
		verdict = "yes"
	}
	t.set(row, "aim", a.words, nil)
	t.set(row, "met", verdict, nil)
}
