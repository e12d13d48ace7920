package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suites that measure contended locks.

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

// contendSuite compares the libraries' throughput, wait times and fairness on a single lock.
func contendSuite(r *run) {
	r.compareContention(r.selectCandidates(contentionCandidates), []int{2, 8, 32}, 1)
	r.note(retryNote)
}

// waitersSuite shows whether the cost of a handoff grows with the number of waiters.
func waitersSuite(r *run) { r.compareContention(contentionCandidates[:2], []int{2, 20, 200}, 1) }

// permitsSuite measures contention on a semaphore.
func permitsSuite(r *run) {
	const capacity = 10
	open := func(opts ...redlock.LockOption) opener {
		return func(fleet *redlocktest.Fleet) subject {
			s := redlockOpener()(fleet)
			s.lock = func(ctx context.Context, name string) (unlocker, error) {
				handle, err := s.locker.Semaphore(name, capacity).Acquire(ctx, opts...)
				return handle.Unlock, err
			}
			return s
		}
	}
	r.compareContention([]candidate{{"`Acquire`", 5, open()}, {"`Acquire`, `Fair`", 5, open(redlock.Fair())}, {"`Acquire`, one node", 1, open()}},
		[]int{capacity, 100}, capacity)
	r.note("The lock is a semaphore with ten permits, so a mutual exclusion violation means eleven concurrent " +
		"holders.")
}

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

// compareContention measures every candidate with each number of waiters, on a lock that allows capacity holders.
func (r *run) compareContention(candidates []candidate, waiterCounts []int, capacity int) {
	for _, waiters := range waiterCounts {
		all := r.interleave(plural(waiters, "waiters"), len(candidates), func(i int) numbers {
			return r.measureOnNewFleet(candidates[i], min(waiters, maxLockers), func(subjects []subject) numbers {
				runWaiters(subjects, waiters, capacity, r.duration/10) // Libraries that use notifications subscribe now.
				time.Sleep(settleTime)
				serverUsage := trackServerUsage(subjects[0].fleet)
				n := runWaiters(subjects, waiters, capacity, r.duration)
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
func runWaiters(subjects []subject, waiters, capacity int, d time.Duration) numbers {
	var mu sync.Mutex
	var waits load.Sample
	var acquisitions []acquisition
	var holders, violations, failed, inTime atomic.Int64
	name := uniqueName()
	start := time.Now()
	// The timeout stops waiters that are never woken. A rueidislock waiter can lose its place (v1.0.79, lock.go: a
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
				if holders.Add(1) > int64(capacity) {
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

// The hold time is random, so that a release does not always fall at the same point in a waiter's polling interval.
const shortHold, longHold = 20 * time.Millisecond, 60 * time.Millisecond

// handoffSuite measures the time from one client's Unlock until a waiting client has acquired the lock.
func handoffSuite(r *run) {
	candidates := r.selectCandidates(contentionCandidates)
	took := make([]load.Sample, len(candidates)) // The rounds are pooled, because one has too few handoffs for a p99.
	free := make([]load.Sample, len(candidates))
	all := r.interleave("handoff", len(candidates), func(i int) numbers {
		return r.measureOnNewFleet(candidates[i], 2, func(subjects []subject) numbers {
			free[i].Took = append(free[i].Took, subjects[0].lockAfterPauses(r.duration/2).Took...)
			return numbers{"failed": measureHandoffs(subjects, r.duration, &took[i])}
		})
	})
	for i, c := range candidates {
		n := quantiles(took[i])
		delete(n, "max")
		n["times"] = float64(len(took[i].Took))
		n["failed"] = all[i].sum("failed")
		r.set("Unlock here to Lock there, p50 / p99 in ms", c.name,
			fmt.Sprintf("$p50 / $p99|${failed.0} of %.0f failed", n.get("times")+n.get("failed")), n)
		r.set("a free name after such a pause, p50 in ms", c.name, "$p50", quantiles(free[i]))
	}
	r.note("Two Lockers with separate connections alternately hold a lock for a random time of %v to %v while the "+
		"other waits. Results include all handoffs from %d interleaved rounds of %v each. %s",
		shortHold, longHold, r.rounds, r.duration, retryNote)
}

// lockAfterPauses measures uncontended lock latency on a machine that has been idle, as it is before a handoff. That is
// the cost of one request to the nodes, and thus a lower bound for a handoff.
func (s subject) lockAfterPauses(d time.Duration) load.Sample {
	ctx := context.Background()
	return must(load.Run(1, d, func(int) (time.Duration, error) {
		time.Sleep(shortHold + rand.N(longHold-shortHold))
		began := time.Now()
		unlock, err := s.lock(ctx, uniqueName())
		took := time.Since(began)
		if err == nil {
			_ = unlock(ctx) // The name is not used again.
		}
		return took, err
	}))
}

// measureHandoffs passes a lock between two subjects for the duration d, and appends the handoff latencies to took. If
// a subject fails to acquire the lock, it returns 1 instead of aborting the suite.
func measureHandoffs(subjects []subject, d time.Duration, took *load.Sample) (failed float64) {
	ctx, cancel := context.WithTimeout(context.Background(), d+drainTimeout)
	defer cancel()
	name := uniqueName()
	errNotAcquired := errors.New("failed to acquire the lock while waiting for a handoff")
	lock := func(s subject) load.Lock {
		return func(ctx context.Context) (unlocker, error) {
			if unlock, err := s.lock(ctx, name); err == nil {
				return unlock, nil
			}
			return nil, errNotAcquired
		}
	}
	got, err := load.Handoff(ctx, [2]load.Lock{lock(subjects[0]), lock(subjects[1])}, d,
		func() time.Duration { return shortHold + rand.N(longHold-shortHold) })
	took.Took = append(took.Took, got.Took...)
	if errors.Is(err, errNotAcquired) {
		return 1
	}
	abortOnError(err)
	return 0
}
