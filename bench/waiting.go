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

// The suites in which many want one name.

const (
	lockers  = 8 // as so many processes would be
	holdTime = time.Millisecond
	patience = 10 * time.Second      // after the load has ended
	settling = 50 * time.Millisecond // for calls in the background to come to an end
)

var contenders = append([]entrant{
	{"`redlock`", 5, ours()},
	{"`redlock`, `Fair`", 5, func(fleet *redlocktest.Fleet) subject { return using(must(redlock.Open(fleet.URLs())), redlock.Fair()) }},
	{"redsync", 5, rival(tuned)},
	{reference, 5, rival(tuned, failFast)},
	{reference + ", brisk retries", 5, rival(tuned, failFast, patient, brisk)},
}, onOneNode...)

const pollers = "redsync makes up to 32 attempts, 50 to 250 ms apart. With fast retries, it polls every 10 to 50 ms. " +
	"redislock polls every 5 ms, and rueidislock uses notifications. redsync's clients are configured like " +
	"those of `redlock.Open`, with 250 ms timeouts and no client-level retries."

func contend(r *run) {
	r.contests(r.admitted(contenders), []int{2, 8, 32}, 1)
	r.note(pollers)
}

// waiters shows whether the work for a hand-over grows with the number of those who wait.
func waiters(r *run) { r.contests(contenders[:2], []int{2, 20, 200}, 1) }

func permits(r *run) {
	const room = 10
	open := func(opts ...redlock.LockOption) opener {
		return func(fleet *redlocktest.Fleet) subject {
			s := ours()(fleet)
			s.lock = func(ctx context.Context, name string) (unlocker, error) {
				k, err := s.locker.Semaphore(name, room).Acquire(ctx, opts...)
				return k.Unlock, err
			}
			return s
		}
	}
	r.contests([]entrant{{"`Acquire`", 5, open()}, {"`Acquire`, `Fair`", 5, open(redlock.Fair())}, {"`Acquire`, one node", 1, open()}},
		[]int{room, 100}, room)
	r.note("The lock is a semaphore with ten permits, so a mutual exclusion violation means eleven concurrent " +
		"holders.")
}

// anew opens an entrant n times for one measurement, on a fleet on which nothing else is counted.
func (r *run) anew(e entrant, n int, measure func([]subject) numbers) (got numbers) {
	enter(slices.Repeat([]entrant{e}, n), func(subjects []subject) {
		for _, s := range subjects {
			s.pairs(1, r.each/20) // connected, scripts loaded
		}
		got = measure(subjects)
	})
	return got
}

// contests measures every entrant with so many waiters at a name that has room for so many at a time.
func (r *run) contests(entrants []entrant, crowds []int, room int) {
	for _, waiters := range crowds {
		all := r.inTurns(many(waiters, "waiters"), len(entrants), func(i int) numbers {
			return r.anew(entrants[i], min(waiters, lockers), func(subjects []subject) numbers {
				queue(subjects, waiters, room, r.each/10) // so they listen, where they do
				time.Sleep(settling)
				since := served(subjects[0].fleet)
				n := queue(subjects, waiters, room, r.each)
				time.Sleep(settling)
				used := since()
				n["scripts"], n["commands"] = used.get("scripts")/max(1, n.get("acquired")), used.get("commands")/max(1, n.get("acquired"))
				return n
			})
		})
		for i, e := range entrants {
			r.setContest(many(waiters, "waiters"), e.name, all[i])
		}
	}
	r.note("Waiters acquire a single lock, hold it for %v, and immediately request it again. They are spread across "+
		"up to %d Lockers with separate connections. Wait times cover all calls (p50 / p99 / overall maximum, in "+
		"ms). A call fails if it gives up or does not acquire the lock within %v after the other waiters stop. It "+
		"is overtaken if more than one later call acquires the lock first. Scripts (EVAL and EVALSHA) and total "+
		"commands, including commands called by scripts, are counted per node and acquisition. %s",
		holdTime, lockers, patience, r.where())
}

// setContest fills the rows of one number of waiters. That two held the lock at once is an error, whoever it was.
func (t *table) setContest(row, column string, s series) {
	t.set(row+": [acquisitions ]per second", column, fmt.Sprintf("${rate.0}|${failed.0} of %.0f failed", s.sum("calls")),
		numbers{"rate": s.median("rate"), "acquired": s.sum("acquired"), "failed": s.sum("failed")})
	t.set(row+": wait", column, "$p50 / $p99 / $max", numbers{"p50": s.median("p50"), "p99": s.median("p99"), "max": s.max("max")})
	t.set(row+": overtaken[ by more than one]", column, "$percent %", s.medians("percent"))
	t.set(row+": commands", column, "$scripts; $commands", s.medians("scripts", "commands"))
	t.set(row+": two held it at once", column, "${times.0}", numbers{"times": s.sum("twice")})
	if s.sum("twice") > 0 {
		check(fmt.Errorf("%s: too many concurrent holders (%.0f violations with %s)", t.label(column), s.sum("twice"), row))
	}
}

// use is how a lock is held. time.Sleep will not do: in a process that has nothing else to do it
// takes up to a millisecond too long, and so would favour whoever keeps the process busy.
var use = exactly

// turn is one call that was served: when it began, and when it had the lock.
type turn struct{ began, served time.Duration }

// queue has waiters take one name, hold it for a moment and come again, for a time and at least once.
func queue(subjects []subject, waiters, room int, d time.Duration) numbers {
	var mu sync.Mutex
	var waits load.Sample
	var turns []turn
	var inside, twice, failed, inTime atomic.Int64
	name, start := freshName(), time.Now()
	// The bound is for those that nobody wakes: a waiter of rueidislock can lose its place (v1.0.79, lock.go:
	// a goroutine that try starts may look at failures before try has counted this one, and then removes the gate).
	atOnce(waiters, d+patience, func(ctx context.Context, i int) error {
		time.Sleep(time.Duration(i) * holdTime) // who comes at the same moment as others is overtaken by chance
		for more := true; more; more = time.Since(start) < d {
			began := time.Since(start)
			unlock, err := subjects[i%len(subjects)].lock(ctx, name)
			now := time.Since(start)
			mu.Lock()
			if waits.Took = append(waits.Took, now-began); err == nil {
				turns = append(turns, turn{began, now})
			}
			mu.Unlock()
			if err == nil {
				if inside.Add(1) > int64(room) {
					twice.Add(1)
				}
				if now < d { // later, fewer and fewer wait
					inTime.Add(1)
				}
				use(holdTime)
				inside.Add(-1)
				err = unlock(ctx)
			}
			if err != nil {
				failed.Add(1)
			}
		}
		return nil
	})
	n := times(waits)
	n["calls"], n["acquired"], n["percent"] = float64(len(waits.Took)), float64(len(turns)), 100*overtaken(turns)
	n["twice"], n["failed"], n["rate"] = float64(twice.Load()), float64(failed.Load()), float64(inTime.Load())/d.Seconds()
	return n
}

// overtaken is the share of turns before which more than one that began later was served.
func overtaken(turns []turn) float64 {
	slices.SortFunc(turns, func(a, b turn) int { return cmp.Compare(a.began, b.began) })
	count := 0
	for i, t := range turns {
		passed := 0
		for _, later := range turns[i+1:] {
			if later.began >= t.served || passed > 1 {
				break
			}
			if later.began > t.began && later.served < t.served {
				passed++
			}
		}
		count += passed / 2
	}
	return float64(count) / float64(max(1, len(turns)))
}

// The hold is random, so that who polls is not met at the same point of its pause each time.
const shortHold, longHold = 20 * time.Millisecond, 60 * time.Millisecond

func handover(r *run) {
	entrants := r.admitted(contenders)
	took := make([]load.Sample, len(entrants)) // of all rounds, which have too few for a p99
	free := make([]load.Sample, len(entrants))
	all := r.inTurns("handoff", len(entrants), func(i int) numbers {
		return r.anew(entrants[i], 2, func(two []subject) numbers {
			free[i].Took = append(free[i].Took, two[0].lockAfterPauses(r.each/2).Took...)
			return numbers{"failed": pass(two, r.each, &took[i])}
		})
	})
	for i, e := range entrants {
		n := times(took[i])
		delete(n, "max")
		n["times"], n["failed"] = float64(len(took[i].Took)), all[i].sum("failed")
		r.set("Unlock here to Lock there, p50 / p99 in ms", e.name,
			fmt.Sprintf("$p50 / $p99|${failed.0} of %.0f failed", n.get("times")+n.get("failed")), n)
		r.set("a free name after such a pause, p50 in ms", e.name, "$p50", times(free[i]))
	}
	r.note("Two Lockers with separate connections alternately hold a lock for a random time of %v to %v while the "+
		"other waits. Results include all handoffs from %d interleaved rounds of %v each. %s", shortHold, longHold, r.rounds, r.each, pollers)
}

// lockAfterPauses times the locks of free names on a machine that has been idle, as it has before a hand-over. That is
// the cost of one request to the nodes, which no hand-over can beat.
func (s subject) lockAfterPauses(d time.Duration) load.Sample {
	ctx := context.Background()
	return must(load.Run(1, d, func(int) (time.Duration, error) {
		time.Sleep(shortHold + rand.N(longHold-shortHold))
		began := time.Now()
		unlock, err := s.lock(ctx, freshName())
		took := time.Since(began)
		if err == nil {
			_ = unlock(ctx) // The name is not used again.
		}
		return took, err
	}))
}

// pass has two take turns for a time, or until one waits in vain. That counts, and does not end the suite.
func pass(two []subject, d time.Duration, took *load.Sample) (failed float64) {
	ctx, cancel := context.WithTimeout(context.Background(), d+patience)
	defer cancel()
	name, errVain := freshName(), errors.New("failed to acquire the lock while waiting for a handoff")
	lock := func(s subject) load.Lock {
		return func(ctx context.Context) (unlocker, error) {
			if unlock, err := s.lock(ctx, name); err == nil {
				return unlock, nil
			}
			return nil, errVain
		}
	}
	got, err := load.HandOver(ctx, [2]load.Lock{lock(two[0]), lock(two[1])}, d,
		func() time.Duration { return shortHold + rand.N(longHold-shortHold) })
	if took.Took = append(took.Took, got.Took...); errors.Is(err, errVain) {
		return 1
	}
	check(err)
	return 0
}
