package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suite in which nodes are slow, suspended or killed.

// blockingRedsyncName names the candidate that waits for every node, even a suspended one. Each call then takes
// seconds, so the suite makes only a few.
const blockingRedsyncName = "redsync"

var faultCandidates = []candidate{
	{"`redlock.New`", 5, func(fleet *redlocktest.Fleet) subject { return newRedlockSubject(must(redlock.New(fleet.Clients()))) }},
	{"`redlock.Open`", 5, redlockOpener()},
	{blockingRedsyncName, 5, redsyncOpener(defaultClients)},
	{baselineName, 5, redsyncOpener(defaultClients, failFast)},
	{"redsync, tuned clients", 5, redsyncOpener(tunedClients)},
}

// nodeFault is a fault that affects the last nodes of a fleet.
type nodeFault struct {
	name         string
	nodes        int // number of affected nodes
	inject, heal func(*server)
	// warmup is how long the fault lasts before it is measured, so that a library has time to adapt to it.
	warmup time.Duration
	// recovery is how long it takes after heal until every node is in use again.
	recovery time.Duration
	// hangs is true if requests to the affected nodes block.
	hangs bool
}

type server = redlocktest.Node

func delay(d time.Duration) func(*server) { return func(n *server) { n.Delay(d) } }
func restart(n *server)                   { abortOnError(n.Restart()) }

// faultsSuite compares latency, errors and leftover keys and goroutines under node faults.
func faultsSuite(r *run) {
	r.measureFault(nodeFault{name: "all five well"})
	r.measureFault(nodeFault{
		name:     "one 50 ms away in each direction",
		nodes:    1,
		inject:   delay(50 * time.Millisecond),
		heal:     delay(0),
		warmup:   time.Second,
		recovery: time.Second / 5,
	}, redlocktest.Proxied())
	r.measureFault(nodeFault{
		name:     "one stopped (SIGSTOP)",
		nodes:    1,
		inject:   (*server).Pause,
		heal:     (*server).Resume,
		warmup:   2 * time.Second,
		recovery: 1500 * time.Millisecond,
		hangs:    true,
	})
	r.measureFault(nodeFault{
		name:     "two killed",
		nodes:    2,
		inject:   (*server).Kill,
		heal:     restart,
		warmup:   time.Second,
		recovery: 12 * time.Second, // The quarantine lasts 10 s.
	})
	for _, c := range faultCandidates {
		fmt.Fprintln(progress, c.name)
		withSubject(c.open, func(s subject) { r.measureQuorumLoss(c.name, s) })
		if c.name != blockingRedsyncName {
			withSubject(c.open, func(s subject) { r.measureGoroutineGrowth(c.name, s) })
		}
		withSubject(c.open, func(s subject) { r.countKeysAfterSlowNode(c.name, s) }, redlocktest.Proxied())
		withSubject(c.open, func(s subject) { r.countKeysAfterCancellation(c.name, s) }, redlocktest.Proxied())
	}
	r.note("Lock/unlock cycle latency (p50 / p99 / maximum, in ms), with p50 and p99 relative to the same nodes when "+
		"healthy in parentheses. The benchmark uses five nodes, %d goroutines, unique lock names, no hold time "+
		"and default options. %s Delays are added by a proxy, which is also present in each variant's healthy "+
		"baseline.", r.workers, r.setupNote())
	r.note("Clients use the default go-redis options, including for `redlock.New`. Tuned clients are configured like " +
		"those of `redlock.Open`, with 250 ms timeouts and no retries.")
	r.note("redsync with default clients blocks on the suspended node, so this case was measured only once, with %d "+
		"calls.", r.workers)
}

// measureFault measures every candidate, first on healthy nodes and then under the fault.
func (r *run) measureFault(fault nodeFault, opts ...redlocktest.Option) {
	withSubjects(faultCandidates, func(subjects []subject) {
		for _, s := range subjects {
			s.measureCycles(r.workers, r.duration/4)
		}
		healthy := make([]series, len(faultCandidates))
		var recovered time.Time
		faulty := r.interleave(fault.name, len(faultCandidates), func(i int) numbers {
			time.Sleep(time.Until(recovered))
			s := subjects[i]
			slow := fault.hangs && faultCandidates[i].name == blockingRedsyncName
			healthy[i] = append(healthy[i], s.measureCycles(r.workers, r.duration))
			if fault.nodes == 0 || slow && len(healthy[i]) > 1 {
				return nil
			}
			idleGoroutines := runtime.NumGoroutine()
			for _, n := range s.fleet.Nodes()[5-fault.nodes:] {
				fault.inject(n)
			}
			if !slow {
				s.measureCycles(r.workers, fault.warmup)
			}
			got := s.measureCycles(r.workers, r.duration)
			for _, n := range s.fleet.Nodes()[5-fault.nodes:] {
				fault.heal(n)
			}
			waitForGoroutines(idleGoroutines)
			recovered = time.Now().Add(fault.recovery)
			return got
		})
		for i, c := range faultCandidates {
			r.setLatencies(fault.name, c.name, faulty[i], healthy[i])
		}
	}, opts...)
}

// setLatencies fills a cell with the latencies under a fault and their ratios to the healthy latencies. If faulty is
// nil, the cell shows the healthy latencies.
func (t *table) setLatencies(row, column string, faulty, healthy series) {
	s := healthy
	text := "$p50 / $p99[ / $max]"
	if faulty != nil {
		s = faulty
		text += "[ (×${p50 ratio}, ×${p99 ratio})]"
	}
	n := s.medians("p50", "p99", "max")
	n["pairs"] = s.sum("pairs")
	n["errors"] = s.sum("failed")
	if faulty != nil {
		for _, q := range []string{"p50", "p99"} {
			n["well "+q] = healthy.median(q)
			n[q+" ratio"] = n.get(q) / healthy.median(q)
		}
	}
	t.set(row, column, text+"|${errors.0} of ${pairs.0} failed", n)
}

// waitForGoroutines waits up to 30 s for the number of goroutines to fall back to about its earlier value.
func waitForGoroutines(before int) {
	for end := time.Now().Add(30 * time.Second); runtime.NumGoroutine() > before+20 && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
}

// measureQuorumLoss kills three nodes, and records how fast calls fail and whether their errors identify those nodes.
func (r *run) measureQuorumLoss(column string, s subject) {
	s.measureCycles(r.workers, r.duration/4)
	for _, n := range s.fleet.Nodes()[2:] {
		n.Kill()
	}
	var took load.Sample
	n := numbers{"tries": 20, "locked": 0, "named": 0}
	for range 20 {
		began := time.Now()
		_, err := s.tryLock(context.Background(), uniqueName())
		took.Took = append(took.Took, time.Since(began))
		named := errors.Is(err, redlock.ErrNoQuorum)
		for i, node := range s.fleet.Nodes() {
			nodeName := regexp.MustCompile(" " + regexp.QuoteMeta(node.Addr()) + "[,:]")
			named = named && nodeName.MatchString(err.Error()) == (i >= 2)
		}
		if err == nil {
			n.add("locked", 1)
		} else if named {
			n.add("named", 1)
		}
	}
	text := "error"
	n["max"] = quantiles(took).get("max")
	if n.get("named") > 0 {
		text = "`ErrNoQuorum`[, ${named.0} of 20 identify all three nodes,]"
	}
	r.set("three killed[: the answer]", column, text+quantiles(took).format(" in $p50 / $p99[ / $max]")+"|${locked.0} of 20 acquired", n)
}

// measureGoroutineGrowth counts the goroutines that accumulate under a steady load while one node is suspended. It
// excludes the goroutines that generate the load.
func (r *run) measureGoroutineGrowth(column string, s subject) {
	const rate, workers = 1000, 64
	s.measureCycles(r.workers, r.duration/4)
	idleGoroutines := runtime.NumGoroutine()
	peakGoroutines := 0
	s.fleet.Node(4).Pause()
	var due, acquired atomic.Int64
	began := time.Now()
	sample := func() { peakGoroutines = max(peakGoroutines, runtime.NumGoroutine()-idleGoroutines-workers-1) }
	sampleDuring(time.Millisecond, sample, func() {
		_, _ = load.Run(workers, r.steady, func(int) (time.Duration, error) {
			at := time.Duration(due.Add(1)) * time.Second / rate
			time.Sleep(at - time.Since(began))
			if at <= r.steady && s.lockAndUnlock(context.Background()) == nil {
				acquired.Add(1)
			}
			return 0, nil
		})
	})
	s.fleet.Node(4).Resume()
	waitForGoroutines(idleGoroutines)
	r.set(fmt.Sprintf("one stopped, %d locks/s for %v: goroutines at most", rate, r.steady), column,
		fmt.Sprintf("%d[ (%.0f locks/s)]", peakGoroutines, float64(acquired.Load())/r.steady.Seconds()),
		numbers{"goroutines": float64(peakGoroutines), "locks": float64(acquired.Load())})
}

func (r *run) countKeysAfterSlowNode(column string, s subject) {
	abortOnError(s.lockAndUnlock(context.Background()))
	s.fleet.Node(4).Delay(50 * time.Millisecond)
	for range 200 {
		abortOnError(s.lockAndUnlock(context.Background()))
	}
	r.setRemainingKeys("200 locks, one node 50 ms away", column, s)
}

func (r *run) countKeysAfterCancellation(column string, s subject) {
	abortOnError(s.lockAndUnlock(context.Background()))
	for _, n := range s.fleet.Nodes() {
		n.Delay(time.Millisecond)
	}
	var made atomic.Int64
	runConcurrently(r.workers, time.Hour, func(ctx context.Context, _ int) error {
		for made.Add(1) <= 600 {
			ctx, cancel := context.WithTimeout(ctx, rand.N(6*time.Millisecond))
			_ = s.lockAndUnlock(ctx)
			cancel()
		}
		return nil
	})
	r.setRemainingKeys("600 attempts, cancelled at random moments", column, s)
}

func (r *run) setRemainingKeys(after, column string, s subject) {
	time.Sleep(time.Second)
	r.set("keys left 1 s after "+after, column, "${keys.0}", numbers{"keys": float64(len(s.fleet.Keys("bench:*")))})
}
