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

// numbers holds the results of one measurement. Durations are in milliseconds unless the key names another unit.
type numbers map[string]float64

// get returns a number, and fails the suite if it was not measured. Indexing the map would turn a misspelt key into 0.
func (n numbers) get(key string) float64 {
	if !n.has(key) {
		abortOnError(fmt.Errorf("unknown result key %q: the measurement has %q", key, slices.Sorted(maps.Keys(n))))
	}
	return n[key]
}

func (n numbers) has(key string) bool {
	_, ok := n[key]
	return ok
}

// add changes a number that has already been set.
func (n numbers) add(key string, delta float64) { n[key] = n.get(key) + delta }

// format expands the template of a cell. See table.set for the syntax.
func (n numbers) format(text string) string {
	fill := func(text string) string {
		return os.Expand(text, func(key string) string {
			if key, decimals, fixed := strings.Cut(key, "."); fixed {
				return fmt.Sprintf("%."+decimals+"f", n.get(key))
			}
			return formatNumber(n.get(key))
		})
	}
	text, failures, _ := strings.Cut(text, "|")
	if failures = fill(failures); failures == "" || strings.HasPrefix(failures, "0 ") {
		return fill(text)
	}
	return fill(text) + ", " + failures
}

// formatNumber formats x with two decimals below 10, one below 100, and none otherwise.
func formatNumber(x float64) string {
	switch {
	case x < 10:
		return fmt.Sprintf("%.2f", x)
	case x < 100:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// series holds the results of one measurement, with an element per round.
type series []numbers

// interleave runs n measurements in each round and returns a series for each. The order rotates between rounds, so that
// changing machine load affects all of them equally. measure returns nil to skip a round.
func (r *run) interleave(what string, n int, measure func(i int) numbers) []series {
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

// ratio divides each round's value by the value of base in the same round, and returns the median.
func (s series) ratio(key string, base series) float64 {
	var ratios series
	for round, n := range s {
		ratios = append(ratios, numbers{key: n.get(key) / base[round].get(key)})
	}
	return ratios.median(key)
}

// quantiles returns the p50, p99 and maximum of a sample.
func quantiles(s load.Sample) numbers {
	slices.Sort(s.Took)
	return numbers{"p50": ms(s.Quantile(0.5)), "p99": ms(s.Quantile(0.99)), "max": ms(s.Quantile(1))}
}

// nameCounter makes lock names unique, so that keys left by one attempt cannot affect another.
var nameCounter atomic.Int64

func uniqueName() string { return fmt.Sprintf("bench:%d", nameCounter.Add(1)) }

// lockAndUnlock runs one lock/unlock cycle on a unique name.
func (s subject) lockAndUnlock(ctx context.Context) error {
	if s.cycle != nil {
		return s.cycle(ctx, uniqueName())
	}
	unlock, err := s.tryLock(ctx, uniqueName())
	if err != nil {
		return err
	}
	return unlock(context.Background())
}

// measureCycles runs lock/unlock cycles on each worker as fast as possible, for the duration d and at least once. The
// result "pairs" is the number of cycles. CPU time and allocations are per cycle and cover this whole process.
func (s subject) measureCycles(workers int, d time.Duration) numbers {
	var failed atomic.Int64
	before := readMemStats()
	cpu := cpuTime()
	took, _ := load.Run(workers, d, func(int) (time.Duration, error) {
		began := time.Now()
		if s.lockAndUnlock(context.Background()) != nil {
			failed.Add(1) // Returning the error would stop the measurement.
		}
		return time.Since(began), nil
	})
	cpu = cpuTime() - cpu
	after := readMemStats()
	n := quantiles(took)
	count := float64(took.Runs())
	n["pairs"] = count
	n["failed"] = float64(failed.Load())
	n["rate"] = took.PerSecond()
	n["cpu_us"] = float64(cpu.Microseconds()) / count
	n["allocs"] = float64(after.Mallocs-before.Mallocs) / count
	n["bytes"] = float64(after.TotalAlloc-before.TotalAlloc) / count
	return n
}

// measureWithServerCost is like measureCycles, and adds "servers_us", the CPU time of all nodes per cycle.
func (s subject) measureWithServerCost(workers int, d time.Duration) numbers {
	serverUsage := trackServerUsage(s.fleet)
	n := s.measureCycles(workers, d)
	used := serverUsage()
	n["servers_us"] = 1e6 * used.get("cpu_s") * float64(s.fleet.Len()) / n.get("pairs")
	return n
}

func readMemStats() (m runtime.MemStats) {
	runtime.ReadMemStats(&m)
	return m
}

// infoCounters extract a node's usage from INFO. "commands" includes the commands that scripts call, whereas "scripts"
// counts only EVAL and EVALSHA calls.
var infoCounters = map[string]*regexp.Regexp{
	"cpu_s":    regexp.MustCompile(`used_cpu_(?:sys|user):([\d.]+)`),
	"commands": regexp.MustCompile(`cmdstat_.*:calls=(\d+)`),
	"scripts":  regexp.MustCompile(`cmdstat_eval.*:calls=(\d+)`),
}

// trackServerUsage records the nodes' infoCounters. The returned function reports their mean increase per node, and may
// be called only once.
func trackServerUsage(fleet *redlocktest.Fleet) (serverUsage func() numbers) {
	total := numbers{}
	for key := range infoCounters {
		total[key] = 0 // INFO omits commands that have never run.
	}
	total.add("commands", -float64(fleet.Len())) // The INFO calls themselves do not count.
	add := func(sign float64) {
		for _, n := range fleet.Nodes() {
			info := must(n.Client().Info(context.Background(), "all").Result())
			for key, counter := range infoCounters {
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

// runConcurrently makes n concurrent calls with a shared timeout, and returns how many failed.
func runConcurrently(n int, timeout time.Duration, call func(ctx context.Context, i int) error) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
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

// sampleDuring calls sample at the given interval while f runs.
func sampleDuring(interval time.Duration, sample, f func()) {
	ctx, stop := context.WithCancel(context.Background())
	var sampler sync.WaitGroup
	defer sampler.Wait()
	defer stop()
	sampler.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(interval) {
			sample()
		}
	})
	f()
}
