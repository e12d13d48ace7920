package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suites with thousands of concurrent calls.

// jobEnv is the environment variable that makes this program a worker process of the crowd suite. Its value is a
// JSON-encoded job.
const jobEnv = "REDLOCK_BENCH_JOB"

const (
	// crowdWait is how long each call may wait for its lock.
	crowdWait = 30 * time.Second
	// longWait is the timeout for calls that should take as long as they need, such as those of redsync.
	longWait = 3 * time.Minute
)

// job describes the work of one worker process.
type job struct {
	Names      int  // number of locks to acquire and release concurrently
	Held       int  // number of additional locks to hold throughout
	SameNames  bool // whether all processes contend for the same locks
	UseRedsync bool
	URLs       []string
}

// crowdSuite measures the time and memory needed to acquire and release many locks concurrently.
func crowdSuite(r *run) {
	for _, percent := range []int{30, 120, 400, 1000} {
		r.crowdRow(fmt.Sprint(r.locks*percent/100, " names, one process"), 1, job{Names: r.locks * percent / 100})
		r.crowdRow(fmt.Sprint(r.locks*percent/100, " names, in ten processes"), 10, job{Names: r.locks * percent / 1000})
	}
	r.crowdRow(fmt.Sprintf("ten processes, each the same %d names", r.locks*3/10), 10, job{Names: r.locks * 3 / 10, SameNames: true})
	r.crowdRow(fmt.Sprintf("%d names beside %d held locks", 10*r.locks, r.locks/2), 1, job{Names: 10 * r.locks, Held: r.locks / 2})
	r.note("Each lock is acquired and released by its own goroutine, which waits for up to %v (%v for redsync, with "+
		"matching timeouts). Cells show the total time, the ratio to redsync in the same round in parentheses, "+
		"and client memory usage, as medians of %d rounds. Failed calls and lost locks are reported for the worst "+
		"round.", crowdWait, longWait, r.rounds)
}

func (r *run) crowdRow(row string, processes int, j job) {
	if !r.selects(row) {
		return
	}
	columns := []string{"`redlock`", baselineName}
	if j.Held > 0 || !r.otherLibraries { // redsync does not renew held locks.
		columns = columns[:1]
	}
	all := r.interleave(row, len(columns), func(i int) (n numbers) {
		withSubject(redlockOpener(), func(s subject) {
			j.UseRedsync = i > 0
			j.URLs = s.fleet.URLs()
			n = runWorkerProcesses(j, processes)
		})
		return n
	})
	for i, s := range all {
		n := s.medians("seconds", "mb")
		n["failed"] = s.max("failed")
		n["lost"] = s.max("lost")
		text := "$seconds s; ${mb.0} MB|${failed.0} failed"
		if j.Held > 0 {
			text = "$seconds s; ${mb.0} MB; ${lost.0} lost|${failed.0} failed"
		} else if i == 0 && r.otherLibraries {
			n["ratio"] = s.ratio("seconds", all[1])
			text = "$seconds s[ (${ratio.2})]; ${mb.0} MB|${failed.0} failed"
		}
		r.set(row, columns[i], text, n)
	}
}

// runWorkerProcesses runs a job in each of several processes and combines their results. The processes start the job
// together, once all are ready.
func runWorkerProcesses(j job, processes int) numbers {
	stdin, startSignal, err := os.Pipe()
	abortOnError(err)
	defer stdin.Close()
	defer startSignal.Close()
	var reports []*json.Decoder
	for i := range processes {
		cmd := exec.Command(must(os.Executable()))
		cmd.Env = append(os.Environ(), jobEnv+"="+string(must(json.Marshal(j))))
		cmd.Stdin = stdin
		cmd.Stderr = os.Stderr
		reports = append(reports, json.NewDecoder(must(cmd.StdoutPipe())))
		abortOnError(cmd.Start())
		defer func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}()
		if err := reports[i].Decode(new(numbers)); err != nil {
			abortOnError(fmt.Errorf("worker process failed to become ready: %w", err))
		}
	}
	_ = startSignal.Close()
	all := make(series, processes)
	for i, report := range reports {
		if err := report.Decode(&all[i]); err != nil {
			abortOnError(fmt.Errorf("failed to read results from worker process: %w", err))
		}
	}
	return numbers{"seconds": all.max("seconds"), "failed": all.sum("failed"), "lost": all.sum("lost"), "mb": all.sum("mb")}
}

// runJob is the main function of a worker process. It prints "{}" when it is ready, starts the job when stdin is
// closed, and prints the results as JSON.
func runJob(text string) {
	var j job
	abortOnError(json.Unmarshal([]byte(text), &j))
	var s subject
	wait := crowdWait
	prefix := fmt.Sprint(os.Getpid(), "/")
	if j.SameNames {
		prefix = ""
	}
	if j.UseRedsync {
		var clients []redis.UniversalClient
		for _, url := range j.URLs {
			clients = append(clients, redis.NewClient(must(redis.ParseURL(url))))
		}
		// With redsync's default options, most calls would fail.
		s = newRedsyncSubject(clients, failFast, retryForever, redsync.WithExpiry(longWait), redsync.WithTimeoutFactor(0.5))
		wait = longWait
	} else {
		s = newRedlockSubject(must(redlock.Open(j.URLs)))
	}
	held := s.hold(j.Held)
	fmt.Println("{}")
	_, _ = io.Copy(io.Discard, os.Stdin)
	began := time.Now()
	var longestValidity time.Duration
	for _, lock := range held {
		longestValidity = max(longestValidity, lock.Until().Sub(began))
	}
	failed := runConcurrently(j.Names, wait, func(ctx context.Context, i int) error {
		unlock, err := s.lock(ctx, fmt.Sprint(prefix, i))
		if err == nil {
			_ = unlock(context.Background())
		}
		return err
	})
	took := time.Since(began)
	time.Sleep(longestValidity - took) // A lock that was not renewed has expired by then.
	n := numbers{"seconds": took.Seconds(), "failed": failed, "lost": countLost(held), "mb": float64(readMemStats().Sys) / (1 << 20)}
	abortOnError(json.NewEncoder(os.Stdout).Encode(n))
}

// bystandersSuite measures how unrelated calls fare in situations where a library might mistake load for a node
// failure.
func bystandersSuite(r *run) {
	both := r.selectCandidates([]candidate{
		{"`redlock`", 5, redlockOpener()},
		{baselineName, 5, redsyncOpener(defaultClients, failFast, retryForever)},
	})
	row := func(name, text string, candidates []candidate, measure func(subject) numbers, opts ...redlocktest.Option) {
		if !r.selects(name) {
			return
		}
		all := r.interleave(name, len(candidates), func(i int) (n numbers) {
			withSubject(candidates[i].open, func(s subject) { n = measure(s) }, opts...)
			return n
		})
		for i, s := range all {
			n := numbers{}
			for key := range s[0] {
				n[key] = s.median(key)
				if key == "failed" {
					n[key] = s.max(key)
				}
			}
			r.set(name, candidates[i].name, text, n)
		}
	}
	row(fmt.Sprintf("a free name after an outage in which %d calls gave up", 2*r.locks),
		"${ms.0} ms", both, r.measureAfterOutage, redlocktest.Proxied())
	row("two goroutines, nodes 150 ms away: tries that failed", "${failed.0} of ${tries.0}",
		both, r.measureHighLatency, redlocktest.Proxied())
	row(fmt.Sprintf("%d readers behind a writer: the last after its `Unlock`; p99 of other names meanwhile, and before", r.locks*2/5),
		"${ms.0} ms; ${p99.1} ms, ${before.1} ms; ${failed.0} failed", both[:1], r.measureReaderStorm) // redsync has no read locks.
	r.note("Results are medians of %d rounds with default options. Failures are reported for the worst round.", r.rounds)
}

// measureAfterOutage suspends all nodes while many calls arrive and time out after a second. It measures how soon one
// more call acquires its lock once the nodes resume.
func (r *run) measureAfterOutage(s subject) numbers {
	lock := func(within time.Duration) error {
		ctx, cancel := context.WithTimeout(context.Background(), within)
		defer cancel()
		_, err := s.lock(ctx, uniqueName())
		return err
	}
	for _, n := range s.fleet.Nodes() {
		n.Pause()
	}
	runConcurrently(2*r.locks, crowdWait, func(_ context.Context, i int) error {
		time.Sleep(r.duration * time.Duration(i) / time.Duration(r.locks))
		return lock(time.Second)
	})
	resumeAt := time.Now().Add(time.Second)
	for _, n := range s.fleet.Nodes() {
		time.AfterFunc(time.Second, n.Resume)
	}
	abortOnError(lock(crowdWait))
	return numbers{"ms": ms(time.Since(resumeAt))}
}

// measureHighLatency counts failed cycles on nodes with a round-trip time of 150 ms.
func (r *run) measureHighLatency(s subject) numbers {
	for _, n := range s.fleet.Nodes() {
		n.Delay(75 * time.Millisecond)
	}
	got := s.measureCycles(2, 2*r.duration)
	return numbers{"failed": got.get("failed"), "tries": got.get("pairs")}
}

// measureReaderStorm makes readers on four Lockers wait for a writer, while one goroutine acquires unrelated locks.
func (r *run) measureReaderStorm(s subject) numbers {
	var lockers [4]*redlock.Locker
	for i := range lockers {
		lockers[i] = must(redlock.Open(s.fleet.URLs()))
		defer lockers[i].Close()
	}
	before := s.measureCycles(1, r.duration/2)
	unlock := must(s.lock(context.Background(), "storm"))
	freed := time.Now().Add(r.duration)
	others := make(chan numbers, 1)
	time.AfterFunc(r.duration, func() { _ = unlock(context.Background()) })
	go func() { others <- s.measureCycles(1, 2*r.duration) }()
	var last atomic.Int64
	failed := runConcurrently(r.locks*2/5, crowdWait, func(ctx context.Context, i int) error {
		lock, err := lockers[i%len(lockers)].RLock(ctx, "storm")
		last.Store(int64(time.Since(freed)))
		if err == nil {
			time.Sleep(r.duration / 2)
			err = lock.Unlock(ctx)
		}
		return err
	})
	meanwhile := <-others
	failed += meanwhile.get("failed")
	return numbers{"ms": ms(time.Duration(last.Load())), "p99": meanwhile.get("p99"), "before": before.get("p99"), "failed": failed}
}
