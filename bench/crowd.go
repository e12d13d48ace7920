package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// jobEnv makes this program a process of a crowd. Its value is a job.
const jobEnv = "REDLOCK_BENCH_JOB"

// crowdWait is how long each call of a crowd may wait. redsync gets as long as it takes.
const crowdWait, rivalWait = 30 * time.Second, 3 * time.Minute

// job is what one process does: it locks and unlocks so many names, all at once.
type job struct {
	Rival  bool
	URLs   []string
	Prefix string
	Names  int
	Held   int // locks that it holds meanwhile
}

// outcome is what came of the jobs of a crowd.
type outcome struct {
	Took         time.Duration
	Failed, Lost int
	Memory       uint64 // bytes that the processes took from the system
}

// crowd measures calls that all come at once, in processes of their own.
func crowd(s settings) (*table, error) {
	t := &table{Columns: []string{"`redlock`", reference}}
	type row struct {
		name                   string
		processes, names, held int
		same                   bool
	}
	var rows []row
	for _, processes := range []int{1, 10} {
		for _, percent := range []int{30, 120, 400, 1000} {
			n := s.locks * percent / 100
			rows = append(rows, row{fmt.Sprintf("%d names, %s", n, map[int]string{1: "one process", 10: "in ten processes"}[processes]), processes, n / processes, 0, false})
		}
	}
	rows = append(rows, row{fmt.Sprintf("ten processes, each the same %d names", s.locks*3/10), 10, s.locks * 3 / 10, 0, true},
		row{fmt.Sprintf("%d names beside %d held locks", 10*s.locks, s.locks/2), 1, 10 * s.locks, s.locks / 2, false})
	for _, r := range rows {
		rounds := make([][]outcome, len(t.Columns))
		for round := range s.rounds {
			fmt.Fprintf(s.log, "%s, round %d of %d\n", r.name, round+1, s.rounds)
			for i := range rounds {
				if i > 0 && r.held > 0 { // redsync renews nothing
					continue
				}
				o, err := gather(job{Rival: i > 0, Names: r.names, Held: r.held}, r.processes, r.same)
				if err != nil {
					return t, fmt.Errorf("%s, %s: %w", r.name, t.Columns[i], err)
				}
				rounds[i] = append(rounds[i], o)
			}
		}
		t.setOutcomes(r.name, rounds)
	}
	t.Notes = append(t.Notes, fmt.Sprintf("Each name is locked and unlocked by a goroutine of its own, which may wait for %v (redsync: %v, with time-outs to match). Seconds until the last is done, in brackets of redsync in the same round, "+
		"and the memory of the clients: medians of %d rounds. Failed calls and lost locks are of the worst round.", crowdWait, rivalWait, s.rounds))
	return t, nil
}

// setOutcomes fills a row.
func (t *table) setOutcomes(name string, rounds [][]outcome) {
	for i, column := range t.Columns {
		var seconds, ratios, memory []float64
		failed, lost := 0, 0
		for round, o := range rounds[i] {
			seconds, memory = append(seconds, o.Took.Seconds()), append(memory, float64(o.Memory>>20))
			failed, lost = max(failed, o.Failed), max(lost, o.Lost)
			if i == 0 && rounds[1] != nil {
				ratios = append(ratios, o.Took.Seconds()/rounds[1][round].Took.Seconds())
			}
		}
		if seconds == nil {
			continue
		}
		text := short(median(seconds))
		if ratios != nil {
			text += fmt.Sprintf(" (%.2f)", median(ratios))
		}
		text += fmt.Sprintf("; %.0f MB; %d failed", median(memory), failed)
		if rounds[1] == nil {
			text += fmt.Sprintf(", %d lost", lost)
		}
		t.set(name, column, text, map[string]float64{"seconds": median(seconds), "ratio": median(ratios), "mb": median(memory), "failed": float64(failed), "lost": float64(lost)})
	}
}

// gather has processes do a job on a new fleet. They begin when all are ready.
func gather(j job, processes int, same bool) (all outcome, err error) {
	fleet, _, stop, err := open()
	if err != nil {
		return all, err
	}
	defer stop()
	program, err := os.Executable()
	if err != nil {
		return all, err
	}
	begin, signal, err := os.Pipe()
	if err != nil {
		return all, err
	}
	defer begin.Close()
	defer signal.Close()
	var reports []*bufio.Reader
	for i := range processes {
		if j.URLs = fleet.URLs(); !same {
			j.Prefix = fmt.Sprint(i, "/")
		}
		text, _ := json.Marshal(j)
		cmd := exec.Command(program)
		cmd.Env, cmd.Stdin, cmd.Stderr = append(os.Environ(), jobEnv+"="+string(text)), begin, os.Stderr
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return all, err
		}
		defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
		reports = append(reports, bufio.NewReader(out))
		if _, err := reports[i].ReadString('\n'); err != nil {
			return all, fmt.Errorf("a process did not get ready: %w", err)
		}
	}
	_ = signal.Close()
	for _, report := range reports {
		var o outcome
		if err := json.NewDecoder(report).Decode(&o); err != nil {
			return all, fmt.Errorf("a process did not report: %w", err)
		}
		all = outcome{max(all.Took, o.Took), all.Failed + o.Failed, all.Lost + o.Lost, all.Memory + o.Memory}
	}
	return all, nil
}

// work does a job. It writes a line when it is ready, begins at the end of its input, and writes its outcome.
func work(text string) error {
	quietGoRedis()
	var j job
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		return err
	}
	sub, held, err := j.open()
	if err != nil {
		return err
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	began, valid := time.Now(), time.Time{}
	for _, k := range held {
		if until := k.Until(); until.After(valid) {
			valid = until
		}
	}
	wait := crowdWait
	if j.Rival {
		wait = rivalWait
	}
	o := outcome{Failed: atOnce(j.Names, wait, func(ctx context.Context, i int) error {
		unlock, err := sub.lock(ctx, fmt.Sprint(j.Prefix, i))
		if err == nil {
			_ = unlock(context.Background())
		}
		return err
	})}
	o.Took = time.Since(began)
	time.Sleep(time.Until(valid)) // a lock that was not renewed has ended by then
	for _, k := range held {
		if k.Err() != nil {
			o.Lost++
		}
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	o.Memory = m.Sys
	return json.NewEncoder(os.Stdout).Encode(o)
}

// open makes the library of a job, and takes the locks that it holds.
func (j job) open() (sub subject, held []*redlock.Lock, err error) {
	if j.Rival {
		var clients []redis.UniversalClient
		for _, url := range j.URLs {
			o, err := redis.ParseURL(url)
			if err != nil {
				return sub, nil, err
			}
			clients = append(clients, redis.NewClient(o))
		}
		connect := func(*redlocktest.Fleet) []redis.UniversalClient { return clients }
		sub, err = patientRival(connect, redsync.WithExpiry(rivalWait), redsync.WithTimeoutFactor(0.5))(nil) // with its defaults most calls fail
		return sub, nil, err
	}
	l, err := redlock.Open(j.URLs)
	sub, err = ours(l, err)
	for i := 0; err == nil && i < j.Held; i++ {
		k, failed := l.Lock(context.Background(), fmt.Sprint("held/", i))
		held, err = append(held, k), failed
	}
	return sub, held, err
}

// patientRival is redsync that tries for as long as its ctx allows.
func patientRival(connect func(*redlocktest.Fleet) []redis.UniversalClient, opts ...redsync.Option) func(*redlocktest.Fleet) (subject, error) {
	return rival(connect, append(opts, redsync.WithFailFast(true), redsync.WithTries(1<<30))...)
}

// atOnce makes n calls at once, and returns how many have failed.
func atOnce(n int, wait time.Duration, call func(ctx context.Context, i int) error) int {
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
	return int(failed.Load())
}
