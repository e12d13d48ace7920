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

// The suites in which nobody waits for anybody.

// race has entrants lock and unlock in turns, with each number of goroutines.
func (r *run) race(entrants []entrant, crews []int, report func(workers int, all []series), opts ...redlocktest.Option) {
	enter(entrants, func(subjects []subject) { r.raceOf(subjects, crews, report) }, opts...)
}

func (r *run) raceOf(subjects []subject, crews []int, report func(workers int, all []series)) {
	// The warmup uses the most goroutines, so that no library has to grow its connection pool while it is measured.
	for _, s := range subjects {
		s.pairs(slices.Max(crews), r.each/4)
	}
	for _, workers := range crews {
		measure := func(i int) numbers { return subjects[i].effort(workers, r.each) }
		report(workers, r.inTurns(many(workers, "goroutines"), len(subjects), measure))
	}
}

// where says on what and for how long was measured.
func (r *run) where() string {
	return fmt.Sprintf("The `redis-server` processes run on loopback without persistence and share CPU cores with the client. "+
		"Results are medians of %d interleaved rounds, at %v per measurement.", r.rounds, r.each)
}

const rateAndRatio = "${rate.0} (${ratio.2})|${failed.0} failed"

// cpuPerPair is throughput for one number of goroutines. It also compares CPU times, which a busy machine disturbs less.
func cpuPerPair(r *run) {
	entrants := []entrant{{"`redlock`", 5, ours()}, bare(5)[0], {reference, 5, rival(tuned, failFast)}}
	r.race(entrants, []int{r.workers}, func(_ int, all []series) {
		for _, n := range slices.Concat(all...) {
			n["pairs_per_cpu"] = 1 / (n.get("cpu_us") + n.get("servers_us"))
		}
		base := all[len(all)-1]
		for i, s := range all {
			row := entrants[i].name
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
		many(r.workers, "goroutines"), reference, r.where())
}

func nodes(r *run) {
	var entrants []entrant
	for _, n := range []int{1, 3, 5, 7, 9} {
		entrants = append(append(entrants, entrant{"`redlock`", n, ours()}), bare(n)...)
	}
	r.race(entrants, []int{1, 8}, func(workers int, all []series) {
		for i, e := range entrants {
			n := all[i].medians("rate", "p50")
			n["nodes"] = float64(e.nodes)
			n["goroutines"] = float64(workers)
			n["failed"] = all[i].sum("failed")
			r.set(fmt.Sprint(many(workers, "goroutines"), ", N = ", e.nodes), e.name, "${rate.0}; $p50|${failed.0} failed", n)
		}
	})
	r.note("Uncontended lock/unlock cycles per second, followed by p50 cycle latency in ms. Adding nodes reduces the "+
		"CPU time available to each node. %s", r.where())
}

// rungs measures what each step of the ladder costs. What it buys is its flaw, found by the chaos suite.
func rungs(r *run) {
	var entrants []entrant
	for _, rung := range ladder.Rungs() {
		entrants = append(entrants, entrant{rung.Title, 5, func(fleet *redlocktest.Fleet) subject {
			lock, done, err := rung.Open(tuned(fleet), 10*time.Second)
			check(err)
			if rung.Flaw == "" {
				return using(lock.(workload.Redlock).Locker)
			}
			return subject{close: done, try: func(ctx context.Context, name string) (unlocker, error) {
				k, err := lock.Lock(ctx, name, workload.How{})
				return func(ctx context.Context) error { return k.Unlock(ctx) }, err
			}}
		}})
	}
	r.race(entrants, []int{1, 8}, func(workers int, all []series) {
		for i, e := range entrants {
			r.set(e.name, many(workers, "goroutines"), "${rate.0}", all[i].medians("rate"))
		}
	})
	for _, rung := range ladder.Rungs() {
		r.set(rung.Title, "what goes wrong", cmp.Or(rung.Flaw, "none found"), nil)
	}
	r.note("Uncontended lock/unlock cycles per second. Single-server implementations use the first of five nodes. %s", r.where())
}

func readers(r *run) {
	alone(ours(), func(own subject) {
		shared, read := own, by(own.locker.TryRLock)
		shared.try = func(ctx context.Context, _ string) (unlocker, error) { return read(ctx, "bench:shared") }
		r.raceOf([]subject{own, shared}, []int{64}, func(_ int, all []series) {
			for i, column := range []string{"64 names, `TryLock`", "one name, `TryRLock`"} {
				r.set("pairs per second", column, rateAndRatio,
					numbers{"rate": all[i].median("rate"), "ratio": all[i].ratio("rate", all[0]), "failed": all[i].sum("failed")})
			}
		})
	})
	r.note("64 goroutines acquire and release locks. Values in parentheses are ratios to separate locks in the same "+
		"round. %s", r.where())
}

// cost has guard and tokens on against off, and on nodes with an eviction policy. It counts how often
// a token needs a second round trip.
func cost(r *run) {
	unguarded, unfenced := redlock.WithoutRestartGuard(), redlock.WithoutFencing()
	kinds := []entrant{{"neither", 5, ours(unguarded, unfenced)}, {"guard", 5, ours(unfenced)},
		{"fencing", 5, ours(unguarded)}, {"both (default)", 5, ours()}}
	evicting := start(5, volatileLRU)
	defer evicting.Close()
	withPolicy := ours()(evicting)
	defer withPolicy.close()
	withPolicy.fleet = evicting
	var columns []string
	for _, kind := range kinds {
		columns = append(columns, kind.name)
	}
	columns = append(columns, "both, `volatile-lru`")
	report := func(workers int, all []series) {
		row := many(workers, "goroutines") + "[: lock + unlock per second (of neither); µs per pair: scripts on a node, CPU of the client]"
		for i, s := range all {
			n := s.medians("rate", "server_us")
			n["ratio"], n["client_us"] = n.get("rate")/all[0].median("rate"), s.median("cpu_us")
			r.set(row, columns[i], "[${rate.0} (]${ratio.2}[)]; ${server_us.1}[, ${client_us.0}]", n)
		}
	}
	enter(kinds, func(subjects []subject) { r.raceOf(append(subjects, withPolicy), []int{1, 8, 64}, report) })
	r.writeBacks("one Locker, fresh names", 1, 0)
	r.writeBacks("one Locker, 16 names", 1, 16)
	r.writeBacks("four Lockers, fresh names", 4, 0)
	r.writeBacks("four Lockers, 16 names", 4, 16)
}

func (r *run) writeBacks(row string, lockers int, few int64) {
	var backs, won, next atomic.Int64
	counting := ours(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.TokenWrittenBack {
			backs.Add(1)
		}
	}))
	enter(slices.Repeat([]entrant{{"", 5, counting}}, lockers), func(subjects []subject) {
		_, _ = load.Run(lockers*r.workers, 2*r.each, func(worker int) (time.Duration, error) {
			name := freshName()
			if few > 0 {
				name = fmt.Sprint("bench:few:", next.Add(1)%few)
			}
			if unlock, err := subjects[worker%lockers].try(context.Background(), name); err == nil {
				won.Add(1)
				_ = unlock(context.Background())
			}
			return 0, nil
		})
	})
	r.set("tokens written back: "+row, "both (default)", fmt.Sprint("${percent.2} % of ", won.Load()),
		numbers{"percent": 100 * float64(backs.Load()) / float64(max(1, won.Load()))})
}

func sets(r *run) {
	ways := []string{"`multilock`", "locks, all at once", "locks, one after the other"}
	alone(ours(), func(s subject) {
		var single float64
		for _, n := range []int{1, 2, 10, 100} {
			all := r.inTurns(many(n, "names"), len(ways), func(way int) numbers {
				return times(must(load.Run(1, r.each, func(int) (time.Duration, error) { return s.several(n, way) })))
			})
			single = cmp.Or(single, all[2].median("p50"))
			for i, way := range ways {
				r.set(many(n, "names"), way, "$ms[ (${ratio.1})]", numbers{"ms": all[i].median("p50"), "ratio": all[i].median("p50") / single})
			}
		}
	})
	r.note("Time for one caller to acquire all locks, in ms, with the ratio to a single lock in parentheses. %s", r.where())
}

// several takes n names in one of the ways of sets, and says how long that took.
func (s subject) several(n, way int) (time.Duration, error) {
	ctx, names := context.Background(), make([]string, n)
	for i := range names {
		names[i] = freshName()
	}
	unlocks, errs := make([]unlocker, n), make([]error, n)
	try := func(_ context.Context, i int) error {
		unlocks[i], errs[i] = s.try(ctx, names[i])
		return errs[i]
	}
	began := time.Now()
	switch way {
	case 0:
		k, err := multilock.New(s.locker, names...).TryLock(ctx)
		unlocks, errs = []unlocker{k.Unlock}, []error{err}
	case 1:
		atOnce(n, patience, try)
	default:
		for i := range n {
			_ = try(ctx, i)
		}
	}
	took, err := time.Since(began), errors.Join(errs...)
	if err == nil && atOnce(len(unlocks), patience, func(ctx context.Context, i int) error { return unlocks[i](ctx) }) > 0 {
		err = errors.New("failed to release a lock")
	}
	return took, err
}
