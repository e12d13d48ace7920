package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/chaos/ladder"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suites that measure uncontended locks.

// compare measures the candidates' lock/unlock cycles in interleaved rounds, and calls report for each worker count.
func (r *run) compare(candidates []candidate, workerCounts []int, report func(workers int, all []series), opts ...redlocktest.Option) {
	withSubjects(candidates, func(subjects []subject) { r.compareSubjects(subjects, workerCounts, report) }, opts...)
}

func (r *run) compareSubjects(subjects []subject, workerCounts []int, report func(workers int, all []series)) {
	// The warmup uses the most goroutines, so that no library has to grow its connection pool while it is measured.
	for _, s := range subjects {
		s.measureCycles(slices.Max(workerCounts), r.duration/4)
	}
	for _, workers := range workerCounts {
		measure := func(i int) numbers { return subjects[i].measureWithServerCost(workers, r.duration) }
		report(workers, r.interleave(plural(workers, "goroutines"), len(subjects), measure))
	}
}

// setupNote describes the servers and the duration of the measurements, for the notes below a table.
func (r *run) setupNote() string {
	return fmt.Sprintf("The `redis-server` processes run on loopback without persistence and share CPU cores with the client. "+
		"Results are medians of %d interleaved rounds, at %v per measurement.", r.rounds, r.duration)
}

const rateAndRatio = "${rate.0} (${ratio.2})|${failed.0} failed"

// cpuSuite measures throughput for one worker count. It also compares CPU times, which are less sensitive to machine
// load.
func cpuSuite(r *run) {
	candidates := []candidate{
		{"`redlock`", 5, redlockOpener()},
		bareCandidates(5)[0],
		{baselineName, 5, redsyncOpener(tunedClients, failFast)},
	}
	r.compare(candidates, []int{r.workers}, func(_ int, all []series) {
		for _, n := range slices.Concat(all...) {
			n["pairs_per_cpu"] = 1 / (n.get("cpu_us") + n.get("servers_us"))
		}
		base := all[len(all)-1]
		for i, s := range all {
			row := candidates[i].name
			rate := numbers{"rate": s.median("rate"), "ratio": s.ratio("rate", base), "failed": s.sum("failed")}
			r.set(row, "pairs per second", rateAndRatio, rate)
			cpu := s.medians("cpu_us", "servers_us")
			cpu["ratio"] = s.ratio("pairs_per_cpu", base)
			r.set(row, "CPU: client + nodes", "${cpu_us.1} + ${servers_us.1} µs[ (${ratio.2})]", cpu)
			r.set(row, "allocations", "${allocs.0}[; ${bytes.0} bytes]", s.medians("allocs", "bytes"))
		}
	})
	r.note("Uncontended lock/unlock cycles on five nodes with %s. CPU time and allocations are per cycle. Values in "+
		"parentheses are cycles per second and per CPU second, relative to %s in the same round. %s",
		plural(r.workers, "goroutines"), baselineName, r.setupNote())
}

// nodesSuite measures how throughput and latency depend on the number of nodes.
func nodesSuite(r *run) {
	var candidates []candidate
	for _, n := range []int{1, 3, 5, 7, 9} {
		candidates = append(candidates, candidate{"`redlock`", n, redlockOpener()})
		candidates = append(candidates, bareCandidates(n)...)
	}
	r.compare(candidates, []int{1, 8}, func(workers int, all []series) {
		for i, c := range candidates {
			n := all[i].medians("rate", "p50")
			n["nodes"] = float64(c.nodes)
			n["goroutines"] = float64(workers)
			n["failed"] = all[i].sum("failed")
			r.set(fmt.Sprint(plural(workers, "goroutines"), ", N = ", c.nodes), c.name, "${rate.0}; $p50|${failed.0} failed", n)
		}
	})
	r.note("Uncontended lock/unlock cycles per second, followed by p50 cycle latency in ms. Adding nodes reduces the "+
		"CPU time available to each node. %s", r.setupNote())
}

// ladderSuite measures the throughput of each lock design in package ladder, and lists the flaw that the chaos suite
// finds in it.
func ladderSuite(r *run) {
	var candidates []candidate
	for _, rung := range ladder.Rungs() {
		candidates = append(candidates, candidate{rung.Title, 5, func(fleet *redlocktest.Fleet) subject {
			lock, done, err := rung.Open(tunedClients(fleet), 10*time.Second)
			abortOnError(err)
			if rung.Flaw == "" {
				return newRedlockSubject(lock.(workload.Redlock).Locker)
			}
			return subject{close: done, tryLock: func(ctx context.Context, name string) (unlocker, error) {
				handle, err := lock.Lock(ctx, name, workload.How{})
				return func(ctx context.Context) error { return handle.Unlock(ctx) }, err
			}}
		}})
	}
	r.compare(candidates, []int{1, 8}, func(workers int, all []series) {
		for i, c := range candidates {
			r.set(c.name, plural(workers, "goroutines"), "${rate.0}", all[i].medians("rate"))
		}
	})
	for _, rung := range ladder.Rungs() {
		r.set(rung.Title, "what goes wrong", cmp.Or(rung.Flaw, "none found"), nil)
	}
	r.note("Uncontended lock/unlock cycles per second. Single-server implementations use the first of five nodes. %s", r.setupNote())
}

// readersSuite compares read locks on one name with exclusive locks on separate names.
func readersSuite(r *run) {
	withSubject(redlockOpener(), func(exclusive subject) {
		shared := exclusive
		read := acquireWith(exclusive.locker.TryRLock)
		shared.tryLock = func(ctx context.Context, _ string) (unlocker, error) { return read(ctx, "bench:shared") }
		r.compareSubjects([]subject{exclusive, shared}, []int{64}, func(_ int, all []series) {
			for i, column := range []string{"64 names, `TryLock`", "one name, `TryRLock`"} {
				r.set("pairs per second", column, rateAndRatio,
					numbers{"rate": all[i].median("rate"), "ratio": all[i].ratio("rate", all[0]), "failed": all[i].sum("failed")})
			}
		})
	})
	r.note("64 goroutines acquire and release locks. Values in parentheses are ratios to separate locks in the same "+
		"round. %s", r.setupNote())
}

// costSuite measures the overhead of the restart guard, fencing tokens and an eviction policy. It also counts how often
// a token needs a second round trip.
func costSuite(r *run) {
	unguarded, unfenced := redlock.WithoutRestartGuard(), redlock.WithoutFencing()
	kinds := []candidate{{"neither", 5, redlockOpener(unguarded, unfenced)}, {"guard", 5, redlockOpener(unfenced)},
		{"fencing", 5, redlockOpener(unguarded)}, {"both (default)", 5, redlockOpener()}}
	evicting := startFleet(5, volatileLRU)
	defer evicting.Close()
	withPolicy := redlockOpener()(evicting)
	defer withPolicy.close()
	withPolicy.fleet = evicting
	var columns []string
	for _, kind := range kinds {
		columns = append(columns, kind.name)
	}
	columns = append(columns, "both, `volatile-lru`")
	report := func(workers int, all []series) {
		row := plural(workers, "goroutines") + "[: lock + unlock per second (of neither); µs per pair: scripts on a node, CPU of the client]"
		for i, s := range all {
			n := s.medians("rate", "server_us")
			n["ratio"] = n.get("rate") / all[0].median("rate")
			n["client_us"] = s.median("cpu_us")
			r.set(row, columns[i], "[${rate.0} (]${ratio.2}[)]; ${server_us.1}[, ${client_us.0}]", n)
		}
	}
	withSubjects(kinds, func(subjects []subject) { r.compareSubjects(append(subjects, withPolicy), []int{1, 8, 64}, report) })
	r.measureWriteBacks("one Locker, fresh names", 1, 0)
	r.measureWriteBacks("one Locker, 16 names", 1, 16)
	r.measureWriteBacks("four Lockers, fresh names", 4, 0)
	r.measureWriteBacks("four Lockers, 16 names", 4, 16)
}

// measureWriteBacks measures the percentage of acquisitions that write their token back. The workers cycle through
// nameCount names, or use unique names if nameCount is 0.
func (r *run) measureWriteBacks(row string, lockers int, nameCount int64) {
	var writeBacks, acquired, next atomic.Int64
	counting := redlockOpener(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.TokenWrittenBack {
			writeBacks.Add(1)
		}
	}))
	withSubjects(slices.Repeat([]candidate{{"", 5, counting}}, lockers), func(subjects []subject) {
		_, _ = load.Run(lockers*r.workers, 2*r.duration, func(worker int) (time.Duration, error) {
			name := uniqueName()
			if nameCount > 0 {
				name = fmt.Sprint("bench:few:", next.Add(1)%nameCount)
			}
			if unlock, err := subjects[worker%lockers].tryLock(context.Background(), name); err == nil {
				acquired.Add(1)
				_ = unlock(context.Background())
			}
			return 0, nil
		})
	})
	r.set("tokens written back: "+row, "both (default)", fmt.Sprint("${percent.2} % of ", acquired.Load()),
		numbers{"percent": 100 * float64(writeBacks.Load()) / float64(max(1, acquired.Load()))})
}

// The methods by which lockSet acquires several locks, in the order of the columns of setsSuite.
const (
	asMultiLock = iota
	concurrently
	sequentially
)

// setsSuite compares the latency of a multi-lock with that of the same number of separate locks.
func setsSuite(r *run) {
	methods := []string{"`multilock`", "locks, all at once", "locks, one after the other"}
	withSubject(redlockOpener(), func(s subject) {
		var single float64
		for _, n := range []int{1, 2, 10, 100} {
			all := r.interleave(plural(n, "names"), len(methods), func(method int) numbers {
				return quantiles(must(load.Run(1, r.duration, func(int) (time.Duration, error) { return s.lockSet(n, method) })))
			})
			single = cmp.Or(single, all[sequentially].median("p50"))
			for i, method := range methods {
				r.set(plural(n, "names"), method, "$ms[ (${ratio.1})]",
					numbers{"ms": all[i].median("p50"), "ratio": all[i].median("p50") / single})
			}
		}
	})
	r.note("Time for one caller to acquire all locks, in ms, with the ratio to a single lock in parentheses. %s", r.setupNote())
}

// lockSet acquires n locks with the given method and releases them. It returns the time taken to acquire them.
func (s subject) lockSet(n, method int) (time.Duration, error) {
	ctx := context.Background()
	names := make([]string, n)
	for i := range names {
		names[i] = uniqueName()
	}
	unlocks, errs := make([]unlocker, n), make([]error, n)
	tryLock := func(_ context.Context, i int) error {
		unlocks[i], errs[i] = s.tryLock(ctx, names[i])
		return errs[i]
	}
	began := time.Now()
	switch method {
	case asMultiLock:
		handle, err := multilock.New(s.locker, names...).TryLock(ctx)
		unlocks, errs = []unlocker{handle.Unlock}, []error{err}
	case concurrently:
		runConcurrently(n, drainTimeout, tryLock)
	default:
		for i := range n {
			_ = tryLock(ctx, i)
		}
	}
	took := time.Since(began)
	err := errors.Join(errs...)
	if err == nil && runConcurrently(len(unlocks), drainTimeout, func(ctx context.Context, i int) error { return unlocks[i](ctx) }) > 0 {
		err = errors.New("failed to release a lock")
	}
	return took, err
}
