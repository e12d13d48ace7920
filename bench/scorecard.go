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

// scorecardTTL is short, so that a fault plan spans many lock lifetimes.
const scorecardTTL = time.Second

// scorecardCandidates are the locks that the chaos suite checks, each used as its documentation recommends. Single-node
// locks use the first of the five nodes.
var scorecardCandidates = []candidate{
	{"`redlock`", 5, redlockOpener(
		redlock.WithTTL(scorecardTTL), redlock.WithMinQuarantine(scorecardTTL), redlock.WithNodeTimeout(scorecardTTL/8))},
	{"redsync", 5, redsyncOpener(tunedClients)},
	{"redsync, `WithFailFast`", 5, redsyncOpener(tunedClients, failFast)},
	{"redsync, `WithSetNXOnExtend`", 5, redsyncOpener(tunedClients, failFast, redsync.WithSetNXOnExtend())},
	{"redislock, one node", 5, openRedislock},
	{"rueidislock, one node", 5, rueidisOpener(scorecardTTL)},
}

// keepExtending extends a lock every third of its TTL, for libraries that leave renewal to the application. extend
// receives the lock's current expiry time and returns the new one.
func keepExtending(until time.Time, ttl time.Duration, unlock unlocker, extend func(context.Context, time.Time) time.Time) *chaos.Taken {
	ctx, stop := context.WithCancel(context.Background())
	var valid atomic.Pointer[time.Time]
	valid.Store(&until)
	var renewer sync.WaitGroup
	renewer.Go(func() {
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
		renewer.Wait()
		return unlock(ctx)
	}}
}

// trial is a row of the scorecard: either a fixed fault plan or random faults of one kind.
type trial struct {
	name string
	// persistence configures the nodes. chaos.Judge uses a fleet as it is and ignores the plan's persistence setting.
	persistence redlocktest.Persistence
	chaos.Config
}

// withSubject opens a library on a new fleet configured for the trial, calls f, and closes both.
func (t trial) withSubject(open opener, f func(subject)) {
	withSubject(open, f, redlocktest.Proxied(), redlocktest.Persist(t.persistence))
}

var trials = []trial{
	{"a voter restarts empty", redlocktest.None, chaos.Config{Plan: dataLossPlan().String()}},
	{"nodes restart empty", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.KillEmpty}}},
	{"nodes restart with what is on disk", redlocktest.Always, chaos.Config{Faults: []fault.Kind{fault.KillKeep}}},
	{"nodes hang", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.Pause}}},
	{"replies get lost", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.CutOut}}},
	{"connections break", redlocktest.None, chaos.Config{Faults: []fault.Kind{fault.Reset}}},
}

// dataLossPlan partitions two nodes, so that locks are acquired on the other three. One of the three then restarts
// without its data. When the partition heals, a majority has no record of those locks. The first node stays healthy, so
// single-node locks are unaffected.
func dataLossPlan() fault.Plan {
	p := fault.Plan{Tier: string(chaos.Nodes), Seed: 1, Nodes: 5, Clients: 6, Names: 2,
		TTL: scorecardTTL, MaxTTL: scorecardTTL, Drift: 0.01,
		Duration: 20 * scorecardTTL, Persist: "none", Guard: true}
	phases := []struct{ partitioned, restarted []int }{
		{[]int{4, 5}, []int{3}},
		{[]int{2, 3}, []int{4}},
		{[]int{3, 4}, []int{5}},
	}
	for i := range 6 {
		at := time.Duration(3*i+1) * scorecardTTL
		phase := phases[i%len(phases)]
		p.Faults = append(p.Faults,
			fault.Fault{At: at, For: scorecardTTL * 9 / 10, Kind: fault.Cut, Nodes: phase.partitioned},
			fault.Fault{At: at + scorecardTTL*6/10, For: scorecardTTL / 10, Kind: fault.KillEmpty, Nodes: phase.restarted})
	}
	return p
}

// scorecardSuite runs the same fault plans against each candidate, on separate fleets.
func scorecardSuite(r *run) {
	for _, trial := range trials {
		fmt.Fprintln(progress, r.label(trial.name))
		trial.TTL = scorecardTTL
		trial.Runs = r.rounds
		trial.Floors.Holds = 1
		found := make([]*chaos.Found, len(scorecardCandidates))
		errs := make([]error, len(scorecardCandidates))
		var all sync.WaitGroup
		for i, c := range scorecardCandidates { // The candidates run concurrently, because a plan mostly waits.
			runTrial := func(s subject) {
				found[i] = must(chaos.Judge(context.Background(), s.fleet, trial.Config, chaos.Subject{Name: c.name, Take: s.chaosLock}))
			}
			all.Go(func() {
				if err := catchAbort(func() { trial.withSubject(c.open, runTrial) }); err != nil {
					errs[i] = fmt.Errorf("%s: %w", c.name, err)
				}
			})
		}
		all.Wait()
		abortOnError(errors.Join(errs...))
		for i, f := range found {
			text := "${had.0} %[ utilization]"
			if f.Grants > 0 {
				text = "**two holders, ${grants.0}×**; " + text
			}
			if left := f.Checks["leftovers"]; left != nil && left.Found > 0 {
				text += fmt.Sprintf("; %d keys remaining", left.Found)
			}
			r.set(trial.name, scorecardCandidates[i].name, text,
				numbers{"grants": float64(f.Grants), "had": 100 * f.Stats.Slots.Part(), "holds": float64(f.Stats.Holds)})
		}
	}
	r.note("Each fault is tested with five `redis-server` processes, six clients and %d fault plans of %v, using the "+
		"same seeds for every library. A majority of the nodes are healthy most of the time. Each lock is used "+
		"as documented and extended every third of its TTL. \"Two holders\" counts acquisitions made while another "+
		"client still considered itself the holder. Utilization is the percentage of time that a lock was held "+
		"while in demand. Single-node locks use the first node.", r.rounds, 20*scorecardTTL)
}
