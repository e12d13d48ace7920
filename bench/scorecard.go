package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// judgedTTL is short, so that a plan has many lives of a lock.
const judgedTTL = time.Second

// judged are the locks, used as their own documentation says, with the chaos suite for a
// user. Those for one server use the first of the five.
var judged = []entrant{
	{"`redlock`", 5, ours(redlock.WithTTL(judgedTTL), redlock.WithMinQuarantine(judgedTTL), redlock.WithNodeTimeout(judgedTTL/8))},
	{"redsync", 5, rival(tuned)},
	{"redsync, `WithFailFast`", 5, rival(tuned, failFast)},
	{"redsync, `WithSetNXOnExtend`", 5, rival(tuned, failFast, redsync.WithSetNXOnExtend())},
	{"redislock, one node", 5, bsm},
	{"rueidislock, one node", 5, rueidisFor(judgedTTL)},
}

// extended keeps a lock by asking for more time every third of its TTL, as the others leave it to
// their users. extend is told until when the lock may be believed in, and says so anew.
func extended(until time.Time, ttl time.Duration, unlock unlocker, extend func(context.Context, time.Time) time.Time) *chaos.Taken {
	ctx, stop := context.WithCancel(context.Background())
	var valid atomic.Pointer[time.Time]
	valid.Store(&until)
	var over sync.WaitGroup
	over.Go(func() {
		for {
			select {
			case <-time.After(ttl / 3):
				valid.Store(new(extend(ctx, *valid.Load())))
			case <-ctx.Done():
				return
			}
		}
	})
	return &chaos.Taken{Until: func() time.Time { return *valid.Load() }, Unlock: func(ctx context.Context) error {
		stop()
		over.Wait()
		return unlock(ctx)
	}}
}

// trial is what befalls the nodes: a plan, or random faults of one kind.
type trial struct {
	name string
	// persistence is that of the nodes. chaos.Judge takes a fleet as it is, whatever a plan says about persistence.
	persistence redlocktest.Persistence
	chaos.Config
}

// on opens a lock on a new fleet that suits the trial, calls f, and ends both.
func (t trial) on(open opener, f func(subject)) {
	alone(open, f, redlocktest.Proxied(), redlocktest.Persist(t.persistence))
}

var trials = []trial{
	{"a voter restarts empty", redlocktest.None, chaos.Config{Plan: forgetful().String()}},
	{"nodes restart empty", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.KillEmpty}}},
	{"nodes restart with what is on disk", redlocktest.Always, chaos.Config{Faults: []fault.Kind{fault.KillKeep}}},
	{"nodes hang", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.Pause}}},
	{"replies get lost", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.CutOut}}},
	{"connections break", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.Reset}}},
}

// forgetful has a lock taken on three nodes while two are out of reach. One of the three
// restarts empty, and the two are back: they are a majority that knows of no lock. The first
// node is well, so that locks on one node have nothing to fear.
func forgetful() fault.Plan {
	p := fault.Plan{Tier: string(chaos.Nodes), Seed: 1, Nodes: 5, Clients: 6, Names: 2, TTL: judgedTTL, MaxTTL: judgedTTL, Drift: 0.01,
		Duration: 20 * judgedTTL, Persist: "none", Guard: true}
	turns := []struct{ away, forgets []int }{{[]int{4, 5}, []int{3}}, {[]int{2, 3}, []int{4}}, {[]int{3, 4}, []int{5}}}
	for i := range 6 {
		at, turn := time.Duration(3*i+1)*judgedTTL, turns[i%len(turns)]
		p.Faults = append(p.Faults,
			fault.Fault{At: at, For: judgedTTL * 9 / 10, Kind: fault.Cut, Nodes: turn.away},
			fault.Fault{At: at + judgedTTL*6/10, For: judgedTTL / 10, Kind: fault.KillEmpty, Nodes: turn.forgets})
	}
	return p
}

// scorecard plays the same plans of the chaos suite on each lock, on a fleet of its own.
func scorecard(r *run) {
	for _, trial := range trials {
		fmt.Fprintln(progress, r.label(trial.name))
		trial.TTL = judgedTTL
		trial.Runs = r.rounds
		trial.Floors.Holds = 1
		found, errs := make([]*chaos.Found, len(judged)), make([]error, len(judged))
		var all sync.WaitGroup
		for i, e := range judged { // most of a plan is waiting
			judge := func(s subject) {
				found[i] = must(chaos.Judge(context.Background(), s.fleet, trial.Config, chaos.Subject{Name: e.name, Take: s.judge}))
			}
			all.Go(func() {
				if err := attempt(func() { trial.on(e.open, judge) }); err != nil {
					errs[i] = fmt.Errorf("%s: %w", e.name, err)
				}
			})
		}
		all.Wait()
		check(errors.Join(errs...))
		for i, f := range found {
			text := "${had.0} %[ utilization]"
			if f.Grants > 0 {
				text = "**two holders, ${grants.0}×**; " + text
			}
			if left := f.Checks["leftovers"]; left != nil && left.Found > 0 {
				text += fmt.Sprintf("; %d keys remaining", left.Found)
			}
			r.set(trial.name, judged[i].name, text,
				numbers{"grants": float64(f.Grants), "had": 100 * f.Stats.Slots.Part(), "holds": float64(f.Stats.Holds)})
		}
	}
	r.note("Each fault is tested with five `redis-server` processes, six clients and %d fault plans of %v, using the "+
		"same seeds for every library. A majority of the nodes are healthy most of the time. Each lock is used "+
		"as documented and extended every third of its TTL. \"Two holders\" counts acquisitions made while another "+
		"client still considered itself the holder. Utilization is the percentage of time that a lock was held "+
		"while in demand. Single-node locks use the first node.", r.rounds, 20*judgedTTL)
}
