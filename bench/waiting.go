package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suite that measures contended locks.

const (
	// maxLockers is the most Lockers that the waiters are spread across. Each stands for a process.
	maxLockers = 8
	holdTime   = time.Millisecond
	// drainTimeout is how long outstanding calls may take after the load has stopped.
	drainTimeout = 10 * time.Second
	// settleTime is how long to wait for background requests to finish.
	settleTime = 50 * time.Millisecond
)

var contentionCandidates = append([]candidate{
	{"`redlock`", 5, redlockOpener()},
	{"`redlock`, `Fair`", 5, func(fleet *redlocktest.Fleet) subject {
		return newRedlockSubject(must(redlock.Open(fleet.URLs())), redlock.Fair())
	}},
	{"redsync", 5, redsyncOpener(tunedClients)},
	{baselineName, 5, redsyncOpener(tunedClients, failFast)},
	{baselineName + ", brisk retries", 5, redsyncOpener(tunedClients, failFast, retryForever, fastRetries)},
}, singleNodeCandidates...)

const retryNote = "redsync makes up to 32 attempts, 50 to 250 ms apart. With fast retries, it polls every 10 to 50 ms. " +
	"redislock polls every 5 ms, and rueidislock uses notifications. redsync's clients are configured like " +
	"those of `redlock.Open`, with 250 ms timeouts and no client-level retries."

// measureOnNewFleet opens a candidate n times for one measurement. The fleet is new, so its counters include no other
// traffic.
func (r *run) measureOnNewFleet(c candidate, n int, measure func([]subject) numbers) (got numbers) {
	withSubjects(slices.Repeat([]candidate{c}, n), func(subjects []subject) {
		for _, s := range subjects {
			s.measureCycles(1, r.duration/20) // This opens the connections and loads the scripts.
		}
		got = measure(subjects)
	})
	return got
}

// contendSuite compares the libraries' throughput, wait times and fairness on a single lock.
func contendSuite(r *run) {
	candidates := r.selectCandidates(contentionCandidates)
	for _, waiters := range []int{2, 8, 32} {
		all := r.interleave(plural(waiters, "waiters"), len(candidates), func(i int) numbers {
			return r.measureOnNewFleet(candidates[i], min(waiters, maxLockers), func(subjects []subject) numbers {
				runWaiters(subjects, waiters, r.duration/10) // Libraries that use notifications subscribe now.
				time.Sleep(settleTime)
				serverUsage := trackServerUsage(subjects[0].fleet)
				n := runWaiters(subjects, waiters, r.duration)
				time.Sleep(settleTime)
				used := serverUsage()
				n["scripts"] = used.get("scripts") / max(1, n.get("acquired"))
				n["commands"] = used.get("commands") / max(1, n.get("acquired"))
				return n
			})
		})
		for i, c := range candidates {
			r.setContentionRows(plural(waiters, "waiters"), c.name, all[i])
		}
	}
	r.note("Waiters acquire a single lock, hold it for %v, and immediately request it again. They are spread across "+
		"up to %d Lockers with separate connections. Wait times cover all calls (p50 / p99 / overall maximum, in "+
		"ms). A call fails if it gives up or does not acquire the lock within %v after the other waiters stop. It "+
		"is overtaken if more than one later call acquires the lock first. Scripts (EVAL and EVALSHA) and total "+
		"commands, including commands called by scripts, are counted per node and acquisition. %s",
		holdTime, maxLockers, drainTimeout, r.setupNote())
	r.note(retryNote)
}

// setContentionRows fills the rows for one number of waiters. It aborts the suite if any library violated mutual
// exclusion.
func (t *table) setContentionRows(row, column string, s series) {
	t.set(row+": [acquisitions ]per second", column, fmt.Sprintf("${rate.0}|${failed.0} of %.0f failed", s.sum("calls")),
		numbers{"rate": s.median("rate"), "acquired": s.sum("acquired"), "failed": s.sum("failed")})
	t.set(row+": wait", column, "$p50 / $p99 / $max", numbers{"p50": s.median("p50"), "p99": s.median("p99"), "max": s.max("max")})
	t.set(row+": overtaken[ by more than one]", column, "$percent %", s.medians("percent"))
	t.set(row+": commands", column, "$scripts; $commands", s.medians("scripts", "commands"))
	t.set(row+": two held it at once", column, "${times.0}", numbers{"times": s.sum("twice")})
	if s.sum("twice") > 0 {
		abortOnError(fmt.Errorf("%s: too many concurrent holders (%.0f violations with %s)", t.label(column), s.sum("twice"), row))
	}
}

// simulateWork sleeps while a lock is held. time.Sleep oversleeps by up to a millisecond in an idle process, which
// would favour libraries that keep the process busy.
var simulateWork = preciseSleep

// acquisition records when a successful call began and when it acquired the lock.
type acquisition struct{ began, served time.Duration }

// runWaiters makes each waiter repeatedly acquire the same lock and hold it for holdTime, for the duration d and at
// least once. In the result, "percent" is the share of overtaken calls, and "twice" counts mutual exclusion violations.
func runWaiters(subjects []subject, waiters int, d time.Duration) numbers {
	var mu sync.Mutex
	var waits load.Sample
	var acquisitions []acquisition
	var holders, violations, failed, inTime atomic.Int64
	name := uniqueName()
	start := time.Now()
	// The timeout stops waiters that are never woken. A rueidislock waiter can lose its place (v1.0.80, lock.go: a
	// goroutine started by try may read the failure count before try has updated it, and then removes the gate).
	runConcurrently(waiters, d+drainTimeout, func(ctx context.Context, i int) error {
		time.Sleep(time.Duration(i) * holdTime) // Simultaneous callers would overtake each other by chance.
		for more := true; more; more = time.Since(start) < d {
			began := time.Since(start)
			unlock, err := subjects[i%len(subjects)].lock(ctx, name)
			now := time.Since(start)
			mu.Lock()
			waits.Took = append(waits.Took, now-began)
			if err == nil {
				acquisitions = append(acquisitions, acquisition{began, now})
			}
			mu.Unlock()
			if err == nil {
				if holders.Add(1) > 1 {
					violations.Add(1)
				}
				if now < d { // After d, contention tails off.
					inTime.Add(1)
				}
				simulateWork(holdTime)
				holders.Add(-1)
				err = unlock(ctx)
			}
			if err != nil {
				failed.Add(1)
			}
		}
		return nil
	})
	n := quantiles(waits)
	n["calls"] = float64(len(waits.Took))
	n["acquired"] = float64(len(acquisitions))
	n["percent"] = 100 * fractionOvertaken(acquisitions)
	n["twice"] = float64(violations.Load())
	n["failed"] = float64(failed.Load())
	n["rate"] = float64(inTime.Load()) / d.Seconds()
	return n
}

// fractionOvertaken returns the fraction of calls that were overtaken by at least two calls that began later.
func fractionOvertaken(acquisitions []acquisition) float64 {
	slices.SortFunc(acquisitions, func(a, b acquisition) int { return cmp.Compare(a.began, b.began) })
	count := 0
	for i, t := range acquisitions {
		passed := 0
		for _, later := range acquisitions[i+1:] {
			if later.began >= t.served || passed > 1 {
				break
			}
			if later.began > t.began && later.served < t.served {
				passed++
			}
		}
		if passed > 1 {
			count++
		}
	}
	return float64(count) / float64(max(1, len(acquisitions)))
}
