package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlocktest"
)

// numbers are those of one measurement: milliseconds, unless the key says otherwise, or counts.
type numbers map[string]float64

// get returns a number, and fails the suite if it was not measured. Indexing the map would turn a misspelt key into 0.
func (n numbers) get(key string) float64 {
	if !n.has(key) {
		check(fmt.Errorf("unknown result key %q: the measurement has %q", key, slices.Sorted(maps.Keys(n))))
	}
	return n[key]
}

func (n numbers) has(key string) bool {
	_, ok := n[key]
	return ok
}

// add changes a number that has already been set.
func (n numbers) add(key string, delta float64) { n[key] = n.get(key) + delta }

// format fills in the text of a cell: see table.set.
func (n numbers) format(text string) string {
	fill := func(text string) string {
		return os.Expand(text, func(key string) string {
			if key, decimals, fixed := strings.Cut(key, "."); fixed {
				return fmt.Sprintf("%."+decimals+"f", n.get(key))
			}
			return short(n.get(key))
		})
	}
	text, failures, _ := strings.Cut(text, "|")
	if failures = fill(failures); failures == "" || strings.HasPrefix(failures, "0 ") {
		return fill(text)
	}
	return fill(text) + ", " + failures
}

// short has two digits or three.
func short(x float64) string {
	switch {
	case x < 10:
		return fmt.Sprintf("%.2f", x)
	case x < 100:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// series is the same measurement in each round.
type series []numbers

// inTurns has n competitors take turns, round after round and each time another first, so that all
// meet the same machine. A measurement that returns nil was left out.
func (r *run) inTurns(what string, n int, measure func(i int) numbers) []series {
	all := make([]series, n)
	for round := range r.rounds {
		fmt.Fprintf(progress, "%s, round %d of %d\n", r.label(what), round+1, r.rounds)
		for turn := range n {
			i := (round + turn) % n
			if got := measure(i); got != nil {
				all[i] = append(all[i], got)
			}
		}
	}
	return all
}

// having returns the rounds that reported an optional key.
func (s series) having(key string) series {
	return slices.DeleteFunc(slices.Clone(s), func(n numbers) bool { return !n.has(key) })
}

func (s series) sorted(key string) (values []float64) {
	for _, n := range s {
		values = append(values, n.get(key))
	}
	slices.Sort(values)
	return values
}

func (s series) median(key string) float64 { return s.sorted(key)[len(s)/2] }
func (s series) max(key string) float64    { return s.sorted(key)[len(s)-1] }

func (s series) sum(key string) (sum float64) {
	for _, n := range s {
		sum += n.get(key)
	}
	return sum
}

func (s series) medians(keys ...string) numbers {
	n := numbers{}
	for _, key := range keys {
		n[key] = s.median(key)
	}
	return n
}

// ratio is the median of how many times that of base a number was in the same round.
func (s series) ratio(key string, base series) float64 {
	var ratios series
	for round, n := range s {
		ratios = append(ratios, numbers{key: n.get(key) / base[round].get(key)})
	}
	return ratios.median(key)
}

// times are the quantiles of a sample.
func times(s load.Sample) numbers {
	slices.Sort(s.Took)
	return numbers{"p50": ms(s.Quantile(0.5)), "p99": ms(s.Quantile(0.99)), "max": ms(s.Quantile(1))}
}

// names are never used twice, so that leftovers of one attempt do not hit another.
var names atomic.Int64

func freshName() string { return fmt.Sprintf("bench:%d", names.Add(1)) }

// pair locks and unlocks a new name.
func (s subject) pair(ctx context.Context) error {
	if s.cycle != nil {
		return s.cycle(ctx, freshName())
	}
	unlock, err := s.try(ctx, freshName())
	if err != nil {
		return err
	}
	return unlock(context.Background())
}

// pairs has workers lock and unlock as fast as they can, for a time and at least once. CPU time and
// memory are those of this process for one pair.
func (s subject) pairs(workers int, d time.Duration) numbers {
	var failed atomic.Int64
	before, cpu := memory(), cpuTime()
	took, _ := load.Run(workers, d, func(int) (time.Duration, error) {
		began := time.Now()
		if s.pair(context.Background()) != nil {
			failed.Add(1) // and goes on
		}
		return time.Since(began), nil
	})
	cpu = cpuTime() - cpu
	after := memory()
	n := times(took)
	count := float64(took.Runs())
	n["pairs"] = count
	n["failed"] = float64(failed.Load())
	n["rate"] = took.PerSecond()
	n["cpu_us"] = float64(cpu.Microseconds()) / count
	n["allocs"], n["bytes"] = float64(after.Mallocs-before.Mallocs)/count, float64(after.TotalAlloc-before.TotalAlloc)/count
	return n
}

// effort is pairs, with what one took of all nodes, and of each in scripts.
func (s subject) effort(workers int, d time.Duration) numbers {
	since := served(s.fleet)
	n := s.pairs(workers, d)
	used := since()
	n["servers_us"], n["server_us"] = 1e6*used.get("cpu_s")*float64(s.fleet.Len())/n.get("pairs"), used.get("scripts_us")/n.get("pairs")
	return n
}

func memory() (m runtime.MemStats) {
	runtime.ReadMemStats(&m)
	return m
}

// counters find in INFO what a node has done. Only clients send scripts, and what these call counts among the commands.
var counters = map[string]*regexp.Regexp{
	"cpu_s":      regexp.MustCompile(`used_cpu_(?:sys|user):([\d.]+)`),
	"commands":   regexp.MustCompile(`cmdstat_.*:calls=(\d+)`),
	"scripts":    regexp.MustCompile(`cmdstat_eval.*:calls=(\d+)`),
	"scripts_us": regexp.MustCompile(`cmdstat_eval.*,usec=(\d+)`),
}

// served begins to count what the nodes do. since returns their mean.
func served(fleet *redlocktest.Fleet) (since func() numbers) {
	total := numbers{}
	for key := range counters {
		total[key] = 0 // INFO omits commands that have never run.
	}
	total.add("commands", -float64(fleet.Len())) // The INFO calls themselves do not count.
	add := func(sign float64) {
		for _, n := range fleet.Nodes() {
			info := must(n.Client().Info(context.Background(), "all").Result())
			for key, counter := range counters {
				for _, m := range counter.FindAllStringSubmatch(info, -1) {
					total.add(key, sign*must(strconv.ParseFloat(m[1], 64)))
				}
			}
		}
	}
	add(-1)
	return func() numbers {
		add(1)
		for key, sum := range total {
			total[key] = sum / float64(fleet.Len())
		}
		return total
	}
}

// atOnce makes n calls at once, and returns how many have failed.
func atOnce(n int, wait time.Duration, call func(ctx context.Context, i int) error) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	var failed atomic.Int64
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			if call(ctx, i) != nil {
				failed.Add(1)
			}
		})
	}
	all.Wait()
	return float64(failed.Load())
}

// during calls look every so often, until f has returned.
func during(every time.Duration, look, f func()) {
	ctx, stop := context.WithCancel(context.Background())
	var looker sync.WaitGroup
	defer looker.Wait()
	defer stop()
	looker.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(every) {
			look()
		}
	})
	f()
}
