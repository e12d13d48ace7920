package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The suites in which nodes are slow, stopped or dead.

// dogged waits for every node, a stopped one too: there it takes seconds for a call, and is asked a few times only.
const dogged = "redsync"

var variants = []entrant{
	{"`redlock.New`", 5, func(fleet *redlocktest.Fleet) subject { return using(must(redlock.New(fleet.Clients()))) }},
	{"`redlock.Open`", 5, ours()},
	{dogged, 5, rival(defaults)},
	{reference, 5, rival(defaults, failFast)},
	{"redsync, tuned clients", 5, rival(tuned)},
}

// episode is a fault of the last nodes of a fleet.
type episode struct {
	name         string
	nodes        int
	strike, heal func(*server)
	// The fault lasts for warmup before it is measured, so that whoever learns from it has learnt.
	// After recovery every node is in use again.
	warmup, recovery time.Duration
	hangs            bool
}

type server = redlocktest.Node

func delay(d time.Duration) func(*server) { return func(n *server) { n.Delay(d) } }
func restart(n *server)                   { check(n.Restart()) }

func faults(r *run) {
	r.episode(episode{name: "all five well"})
	r.episode(episode{"one 50 ms away in each direction", 1, delay(50 * time.Millisecond), delay(0), time.Second, time.Second / 5, false},
		redlocktest.Proxied())
	r.episode(episode{"one stopped (SIGSTOP)", 1, (*server).Pause, (*server).Resume, 2 * time.Second, 1500 * time.Millisecond, true})
	r.episode(episode{"two killed", 2, (*server).Kill, restart, time.Second, 12 * time.Second, false}) // a quarantine is 10 s
	for _, v := range variants {
		fmt.Fprintln(progress, v.name)
		alone(v.open, func(s subject) { r.noMajority(v.name, s) })
		if v.name != dogged {
			alone(v.open, func(s subject) { r.pileUp(v.name, s) })
		}
		alone(v.open, func(s subject) { r.keysOfSlow(v.name, s) }, redlocktest.Proxied())
		alone(v.open, func(s subject) { r.keysOfCancelled(v.name, s) }, redlocktest.Proxied())
	}
	r.note("Lock/unlock cycle latency (p50 / p99 / maximum, in ms), with p50 and p99 relative to the same nodes when "+
		"healthy in parentheses. The benchmark uses five nodes, %d goroutines, unique lock names, no hold time "+
		"and default options. %s Delays are added by a proxy, which is also present in each variant's healthy "+
		"baseline.", r.workers, r.where())
	r.note("Clients use the default go-redis options, including for `redlock.New`. Tuned clients are configured like " +
		"those of `redlock.Open`, with 250 ms timeouts and no retries.")
	r.note("redsync with default clients blocks on the suspended node, so this case was measured only once, with %d "+
		"calls.", r.workers)
}

// episode measures every variant, well and under the fault.
func (r *run) episode(e episode, opts ...redlocktest.Option) {
	enter(variants, func(subjects []subject) {
		for _, s := range subjects {
			s.pairs(r.workers, r.each/4)
		}
		well := make([]series, len(variants))
		var recovered time.Time
		ill := r.inTurns(e.name, len(variants), func(i int) numbers {
			time.Sleep(time.Until(recovered))
			s, slow := subjects[i], e.hangs && variants[i].name == dogged
			well[i] = append(well[i], s.pairs(r.workers, r.each))
			if e.nodes == 0 || slow && len(well[i]) > 1 {
				return nil
			}
			calm := runtime.NumGoroutine()
			for _, n := range s.fleet.Nodes()[5-e.nodes:] {
				e.strike(n)
			}
			if !slow {
				s.pairs(r.workers, e.warmup)
			}
			got := s.pairs(r.workers, r.each)
			for _, n := range s.fleet.Nodes()[5-e.nodes:] {
				e.heal(n)
			}
			drain(calm)
			recovered = time.Now().Add(e.recovery)
			return got
		})
		for i, v := range variants {
			r.setTimes(e.name, v.name, ill[i], well[i])
		}
	}, opts...)
}

func (t *table) setTimes(row, column string, ill, well series) {
	s, text := well, "$p50 / $p99[ / $max]"
	if ill != nil {
		s, text = ill, text+"[ (×${p50 ratio}, ×${p99 ratio})]"
	}
	n := s.medians("p50", "p99", "max")
	if n["pairs"], n["errors"] = s.sum("pairs"), s.sum("failed"); ill != nil {
		for _, q := range []string{"p50", "p99"} {
			n["well "+q], n[q+" ratio"] = well.median(q), n.get(q)/well.median(q)
		}
	}
	t.set(row, column, text+"|${errors.0} of ${pairs.0} failed", n)
}

// drain waits until the goroutines that calls have left behind are gone, down to the number before.
func drain(before int) {
	for end := time.Now().Add(30 * time.Second); runtime.NumGoroutine() > before+20 && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
}

// noMajority kills three nodes and looks at what the caller is told.
func (r *run) noMajority(column string, s subject) {
	s.pairs(r.workers, r.each/4)
	for _, n := range s.fleet.Nodes()[2:] {
		n.Kill()
	}
	var took load.Sample
	n := numbers{"tries": 20, "locked": 0, "named": 0}
	for range 20 {
		began := time.Now()
		_, err := s.try(context.Background(), freshName())
		took.Took = append(took.Took, time.Since(began))
		named := errors.Is(err, redlock.ErrNoQuorum)
		for i, node := range s.fleet.Nodes() {
			named = named && strings.Contains(err.Error(), "node "+node.Addr()+":") == (i >= 2)
		}
		if err == nil {
			n.add("locked", 1)
		} else if named {
			n.add("named", 1)
		}
	}
	text := "error"
	if n["max"] = times(took).get("max"); n.get("named") > 0 {
		text = "`ErrNoQuorum`[, ${named.0} of 20 identify all three nodes,]"
	}
	r.set("three killed[: the answer]", column, text+times(took).format(" in $p50 / $p99[ / $max]")+"|${locked.0} of 20 acquired", n)
}

// pileUp counts the goroutines behind a stopped node, beside those of a steady load.
func (r *run) pileUp(column string, s subject) {
	const rate, workers = 1000, 64
	s.pairs(r.workers, r.each/4)
	calm, most := runtime.NumGoroutine(), 0
	s.fleet.Node(4).Pause()
	var due, won atomic.Int64
	began := time.Now()
	during(time.Millisecond, func() { most = max(most, runtime.NumGoroutine()-calm-workers-1) }, func() {
		_, _ = load.Run(workers, r.steady, func(int) (time.Duration, error) {
			at := time.Duration(due.Add(1)) * time.Second / rate
			if time.Sleep(at - time.Since(began)); at <= r.steady && s.pair(context.Background()) == nil {
				won.Add(1)
			}
			return 0, nil
		})
	})
	s.fleet.Node(4).Resume()
	drain(calm)
	r.set(fmt.Sprintf("one stopped, %d locks/s for %v: goroutines at most", rate, r.steady), column,
		fmt.Sprintf("%d[ (%.0f locks/s)]", most, float64(won.Load())/r.steady.Seconds()),
		numbers{"goroutines": float64(most), "locks": float64(won.Load())})
}

func (r *run) keysOfSlow(column string, s subject) {
	check(s.pair(context.Background()))
	s.fleet.Node(4).Delay(50 * time.Millisecond)
	for range 200 {
		check(s.pair(context.Background()))
	}
	r.keysLeft("200 locks, one node 50 ms away", column, s)
}

func (r *run) keysOfCancelled(column string, s subject) {
	check(s.pair(context.Background()))
	for _, n := range s.fleet.Nodes() {
		n.Delay(time.Millisecond)
	}
	var made atomic.Int64
	atOnce(r.workers, time.Hour, func(ctx context.Context, _ int) error {
		for made.Add(1) <= 600 {
			ctx, cancel := context.WithTimeout(ctx, rand.N(6*time.Millisecond))
			_ = s.pair(ctx)
			cancel()
		}
		return nil
	})
	r.keysLeft("600 attempts, cancelled at random moments", column, s)
}

func (r *run) keysLeft(after, column string, s subject) {
	time.Sleep(time.Second)
	r.set("keys left 1 s after "+after, column, "${keys.0}", numbers{"keys": float64(len(s.fleet.Keys("bench:*")))})
}

// strain measures this library alone where nodes hold it up.
func strain(r *run) {
	for _, workers := range []int{8, 64, 256} {
		alone(ours(), func(s subject) { r.stopped(s, workers) })
	}
	for _, trip := range []time.Duration{5 * time.Millisecond, 50 * time.Millisecond} {
		alone(ours(), func(s subject) { r.distant(s, trip) }, redlocktest.Proxied())
	}
	r.note("The benchmark uses five nodes and default options. %s A node is suspended with SIGSTOP under load, so "+
		"results include the initial timeouts. Network latency is added by a proxy. The ratio compares p50 Lock "+
		"latency with p50 PING latency to the faster nodes.", r.where())
}

// stopped compares the throughput with a node that stops under load with that of the moment before.
func (r *run) stopped(s subject, workers int) {
	s.pairs(workers, r.each/2)
	row := "one node stopped, " + many(workers, "goroutines")
	all := r.inTurns(row, 1, func(int) (ill numbers) {
		well, calm, most, heap := s.pairs(workers, r.each), runtime.NumGoroutine(), 0, uint64(0)
		strike := time.AfterFunc(r.each/10, s.fleet.Node(4).Pause)
		during(20*time.Millisecond, func() { most, heap = max(most, runtime.NumGoroutine()-calm-workers-1), max(heap, memory().HeapAlloc) },
			func() { ill = s.pairs(workers, r.each) })
		strike.Stop()
		s.fleet.Node(4).Resume()
		time.Sleep(1500 * time.Millisecond) // a probe finds it, debts are paid
		if ill.get("failed") > 0 {
			check(fmt.Errorf("%.0f lock/unlock cycles failed while one of five nodes was suspended", ill.get("failed")))
		}
		ill["ratio"], ill["goroutines"], ill["heap_mb"] = ill.get("rate")/well.get("rate"), float64(most), float64(heap)/(1<<20)
		return ill
	})[0]
	n := all.medians("rate", "ratio")
	n["goroutines"], n["heap_mb"] = all.max("goroutines"), all.max("heap_mb")
	r.set(row+": per second (of well); goroutines beside the load, heap at most", "`redlock`",
		"${rate.0} (${ratio.2}); ${goroutines.0}, ${heap_mb.0} MB", n)
}

// distant measures Lock on nodes that are a round trip away, and one that is ten.
func (r *run) distant(s subject, trip time.Duration) {
	for _, n := range s.fleet.Nodes() {
		n.Delay(trip / 2)
	}
	s.fleet.Node(4).Delay(5 * trip)
	ctx, near := context.Background(), redis.NewClient(s.fleet.Node(0).Options())
	defer near.Close()
	p50 := func(f func() error) float64 {
		return times(must(load.Run(1, r.each, func(int) (time.Duration, error) {
			began := time.Now()
			err := f()
			return time.Since(began), err
		}))).get("p50")
	}
	row := fmt.Sprintf("nodes %v away, one %v", trip, 10*trip)
	all := r.inTurns(row, 1, func(int) numbers {
		ping := p50(func() error { return near.Ping(ctx).Err() })
		lock := p50(func() error {
			unlock, err := s.try(ctx, freshName())
			if err == nil {
				time.AfterFunc(r.each, func() { _ = unlock(ctx) }) // when the last was taken
			}
			return err
		})
		return numbers{"p50": lock, "ratio": lock / ping}
	})[0]
	r.set(row+": p50 of Lock in ms (of a round trip)", "`redlock`", "$p50 (${ratio.2})", all.medians("p50", "ratio"))
}
