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

// The suites with thousands of calls at a time.

// jobEnv makes this program a process of a crowd. Its value is a job.
const jobEnv = "REDLOCK_BENCH_JOB"

// crowdWait is how long each call of a crowd may wait. redsync gets as long as it takes.
const crowdWait, rivalWait = 30 * time.Second, 3 * time.Minute

// job is what one process does: it locks and unlocks so many names, all at once.
type job struct {
	Names int
	Held  int  // locks that it holds meanwhile
	Same  bool // names as the other processes
	Rival bool
	URLs  []string
}

func crowd(r *run) {
	for _, percent := range []int{30, 120, 400, 1000} {
		r.crowd(fmt.Sprint(r.locks*percent/100, " names, one process"), 1, job{Names: r.locks * percent / 100})
		r.crowd(fmt.Sprint(r.locks*percent/100, " names, in ten processes"), 10, job{Names: r.locks * percent / 1000})
	}
	r.crowd(fmt.Sprintf("ten processes, each the same %d names", r.locks*3/10), 10, job{Names: r.locks * 3 / 10, Same: true})
	r.crowd(fmt.Sprintf("%d names beside %d held locks", 10*r.locks, r.locks/2), 1, job{Names: 10 * r.locks, Held: r.locks / 2})
	r.note("Each lock is acquired and released by its own goroutine, which waits for up to %v (%v for redsync, with "+
		"matching timeouts). Cells show the total time, the ratio to redsync in the same round in parentheses, "+
		"and client memory usage, as medians of %d rounds. Failed calls and lost locks are reported for the worst "+
		"round.", crowdWait, rivalWait, r.rounds)
}

func (r *run) crowd(row string, processes int, j job) {
	if !r.selects(row) {
		return
	}
	columns := []string{"`redlock`", reference}
	if j.Held > 0 || !r.rivals { // redsync renews nothing
		columns = columns[:1]
	}
	all := r.inTurns(row, len(columns), func(i int) (n numbers) {
		alone(ours(), func(s subject) {
			j.Rival, j.URLs = i > 0, s.fleet.URLs()
			n = gather(j, processes)
		})
		return n
	})
	for i, s := range all {
		n, text := s.medians("seconds", "mb"), "$seconds s; ${mb.0} MB|${failed.0} failed"
		if n["failed"], n["lost"] = s.max("failed"), s.max("lost"); j.Held > 0 {
			text = "$seconds s; ${mb.0} MB; ${lost.0} lost|${failed.0} failed"
		} else if i == 0 && r.rivals {
			n["ratio"], text = s.ratio("seconds", all[1]), "$seconds s[ (${ratio.2})]; ${mb.0} MB|${failed.0} failed"
		}
		r.set(row, columns[i], text, n)
	}
}

// gather has processes do a job. They begin when all are ready.
func gather(j job, processes int) numbers {
	begin, signal, err := os.Pipe()
	check(err)
	defer begin.Close()
	defer signal.Close()
	var reports []*json.Decoder
	for i := range processes {
		cmd := exec.Command(must(os.Executable()))
		cmd.Env, cmd.Stdin, cmd.Stderr = append(os.Environ(), jobEnv+"="+string(must(json.Marshal(j)))), begin, os.Stderr
		reports = append(reports, json.NewDecoder(must(cmd.StdoutPipe())))
		check(cmd.Start())
		defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
		if err := reports[i].Decode(new(numbers)); err != nil {
			check(fmt.Errorf("worker process failed to become ready: %w", err))
		}
	}
	_ = signal.Close()
	all := make(series, processes)
	for i, report := range reports {
		if err := report.Decode(&all[i]); err != nil {
			check(fmt.Errorf("failed to read results from worker process: %w", err))
		}
	}
	return numbers{"seconds": all.max("seconds"), "failed": all.sum("failed"), "lost": all.sum("lost"), "mb": all.sum("mb")}
}

// work does a job. It reports when it is ready, begins at the end of its input, and reports what came of it.
func work(text string) {
	var j job
	check(json.Unmarshal([]byte(text), &j))
	var s subject
	wait, prefix := crowdWait, fmt.Sprint(os.Getpid(), "/")
	if j.Same {
		prefix = ""
	}
	if j.Rival {
		var clients []redis.UniversalClient
		for _, url := range j.URLs {
			clients = append(clients, redis.NewClient(must(redis.ParseURL(url))))
		}
		// With its defaults most calls fail.
		s, wait = redsyncOn(clients, failFast, patient, redsync.WithExpiry(rivalWait), redsync.WithTimeoutFactor(0.5)), rivalWait
	} else {
		s = using(must(redlock.Open(j.URLs)))
	}
	held := s.hold(j.Held)
	fmt.Println("{}")
	_, _ = io.Copy(io.Discard, os.Stdin)
	began, valid := time.Now(), time.Duration(0)
	for _, k := range held {
		valid = max(valid, k.Until().Sub(began))
	}
	failed := atOnce(j.Names, wait, func(ctx context.Context, i int) error {
		unlock, err := s.lock(ctx, fmt.Sprint(prefix, i))
		if err == nil {
			_ = unlock(context.Background())
		}
		return err
	})
	took := time.Since(began)
	time.Sleep(valid - took) // a lock that was not renewed has ended by then
	n := numbers{"seconds": took.Seconds(), "failed": failed, "lost": lost(held), "mb": float64(memory().Sys) / (1 << 20)}
	check(json.NewEncoder(os.Stdout).Encode(n))
}

// bystanders measures what others get where a library might take load for a fault.
func bystanders(r *run) {
	both := r.admitted([]entrant{{"`redlock`", 5, ours()}, {reference, 5, rival(defaults, failFast, patient)}})
	row := func(name, text string, entrants []entrant, measure func(subject) numbers, opts ...redlocktest.Option) {
		if !r.selects(name) {
			return
		}
		all := r.inTurns(name, len(entrants), func(i int) (n numbers) {
			alone(entrants[i].open, func(s subject) { n = measure(s) }, opts...)
			return n
		})
		for i, s := range all {
			n := numbers{}
			for key := range s[0] {
				if n[key] = s.median(key); key == "failed" {
					n[key] = s.max(key)
				}
			}
			r.set(name, entrants[i].name, text, n)
		}
	}
	row(fmt.Sprintf("a free name after an outage in which %d calls gave up", 2*r.locks),
		"${ms.0} ms", both, r.afterOutage, redlocktest.Proxied())
	row("two goroutines, nodes 150 ms away: tries that failed", "${failed.0} of ${tries.0}", both, r.farAway, redlocktest.Proxied())
	row(fmt.Sprintf("%d readers behind a writer: the last after its `Unlock`; p99 of other names meanwhile, and before", r.locks*2/5),
		"${ms.0} ms; ${p99.1} ms, ${before.1} ms; ${failed.0} failed", both[:1], r.readerStorm) // redsync has no readers
	r.note("Results are medians of %d rounds with default options. Failures are reported for the worst round.", r.rounds)
}

// afterOutage stops all nodes. Calls come and give up after a second; the last one waits on.
func (r *run) afterOutage(s subject) numbers {
	lock := func(within time.Duration) error {
		ctx, cancel := context.WithTimeout(context.Background(), within)
		defer cancel()
		_, err := s.lock(ctx, freshName())
		return err
	}
	for _, n := range s.fleet.Nodes() {
		n.Pause()
	}
	atOnce(2*r.locks, crowdWait, func(_ context.Context, i int) error {
		time.Sleep(r.each * time.Duration(i) / time.Duration(r.locks))
		return lock(time.Second)
	})
	back := time.Now().Add(time.Second)
	for _, n := range s.fleet.Nodes() {
		time.AfterFunc(time.Second, n.Resume)
	}
	check(lock(crowdWait))
	return numbers{"ms": ms(time.Since(back))}
}

func (r *run) farAway(s subject) numbers {
	for _, n := range s.fleet.Nodes() {
		n.Delay(75 * time.Millisecond)
	}
	got := s.pairs(2, 2*r.each)
	return numbers{"failed": got.get("failed"), "tries": got.get("pairs")}
}

// readerStorm has the readers of four Lockers wait for a writer, and one goroutine try other names.
func (r *run) readerStorm(s subject) numbers {
	var lockers [4]*redlock.Locker
	for i := range lockers {
		lockers[i] = must(redlock.Open(s.fleet.URLs()))
		defer lockers[i].Close()
	}
	before, unlock := s.pairs(1, r.each/2), must(s.lock(context.Background(), "storm"))
	freed, others := time.Now().Add(r.each), make(chan numbers, 1)
	time.AfterFunc(r.each, func() { _ = unlock(context.Background()) })
	go func() { others <- s.pairs(1, 2*r.each) }()
	var last atomic.Int64
	failed := atOnce(r.locks*2/5, crowdWait, func(ctx context.Context, i int) error {
		k, err := lockers[i%len(lockers)].RLock(ctx, "storm")
		if last.Store(int64(time.Since(freed))); err == nil {
			time.Sleep(r.each / 2)
			err = k.Unlock(ctx)
		}
		return err
	})
	meanwhile := <-others
	failed += meanwhile.get("failed")
	return numbers{"ms": ms(time.Duration(last.Load())), "p99": meanwhile.get("p99"), "before": before.get("p99"), "failed": failed}
}
