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
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// judgedTTL is short, so that a plan has many lives of a lock.
const judgedTTL = time.Second

// judged are the locks, used as their own documentation says, with the chaos suite for a
// user. Those for one server use the first of the five.
var judged = []entrant{
	{"`redlock`", 5, openOurs(redlock.WithTTL(judgedTTL), redlock.WithMinQuarantine(judgedTTL), redlock.WithNodeTimeout(judgedTTL/8))},
	{"redsync", 5, rival(tuned)},
	{"redsync, `WithFailFast`", 5, rival(tuned, redsync.WithFailFast(true))},
	{"redsync, `WithSetNXOnExtend`", 5, rival(tuned, redsync.WithFailFast(true), redsync.WithSetNXOnExtend())},
	{"redislock, one node", 5, oneNodeLock},
	{"rueidislock, one node", 5, rueidisFor(judgedTTL)},
}

// extended keeps a lock by asking for more time every third of its TTL, as the others
// leave it to their users. until says how long the lock may be believed in. It and extend
// are called by one goroutine only.
func extended(until func() time.Time, extend func(ctx context.Context) error, ttl time.Duration, unlock func(context.Context) error) *chaos.Taken {
	ctx, stop := context.WithCancel(context.Background())
	var valid atomic.Pointer[time.Time]
	look := func() { now := until(); valid.Store(&now) }
	look()
	var over sync.WaitGroup
	over.Go(func() {
		for {
			pause := time.NewTimer(ttl / 3)
			select {
			case <-pause.C:
			case <-ctx.Done():
				pause.Stop()
				return
			}
			_ = extend(ctx) // what it fails, until tells
			look()
		}
	})
	return &chaos.Taken{
		Until: func() time.Time { return *valid.Load() },
		Unlock: func(ctx context.Context) error {
			stop()
			over.Wait()
			return unlock(ctx)
		},
	}
}

// trials are what befalls the nodes: random faults of one kind, or a plan.
var trials = []struct {
	name string
	kind fault.Kind
	plan string
}{
	{name: "a voter restarts empty", plan: forgetful().String()},
	{name: "nodes restart empty", kind: fault.KillEmpty},
	{name: "nodes restart with what is on disk", kind: fault.KillKeep},
	{name: "nodes hang", kind: fault.Pause},
	{name: "replies get lost", kind: fault.CutOut},
	{name: "connections break", kind: fault.Reset},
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

// scorecard plays the same plans of the chaos suite on each lock.
func scorecard(s settings) (*table, error) {
	t := &table{}
	for _, j := range judged {
		t.Columns = append(t.Columns, j.name)
	}
	for _, trial := range trials {
		fmt.Fprintln(s.log, trial.name)
		var mu sync.Mutex
		var errs []error
		var all sync.WaitGroup
		for _, j := range judged { // most of a plan is waiting
			all.Go(func() {
				text, numbers, err := judge(j, chaos.Config{TTL: judgedTTL, Runs: s.rounds, Floors: check.Tally{Holds: 1}, Plan: trial.plan}, trial.kind)
				mu.Lock()
				defer mu.Unlock()
				t.set(trial.name, j.name, text, numbers)
				errs = append(errs, err)
			})
		}
		all.Wait()
		if err := errors.Join(errs...); err != nil {
			return t, err
		}
	}
	t.Notes = append(t.Notes, fmt.Sprintf("Five `redis-server` processes, six clients, %d plans of %v for each fault, with the same seeds for all; a majority of the nodes is well most of the time. "+
		"Each lock is used as its documentation says, and extended every third of its TTL. \"Two holders\" is how often a client was granted a name that another one still believed in; "+
		"\"had\" is the part of the time in which a wanted name was held. Locks for one node use the first of the five.", s.rounds, 20*judgedTTL))
	return t, nil
}

// judge plays plans on a fleet of its own. Random ones have one kind of fault.
func judge(e entrant, cfg chaos.Config, kind fault.Kind) (text string, numbers map[string]float64, err error) {
	fleet, err := redlocktest.Start(5, redlocktest.Processes(), redlocktest.Proxied())
	if err != nil {
		return "", nil, err
	}
	defer fleet.Close()
	lock, err := e.open(fleet)
	if err != nil {
		return "", nil, fmt.Errorf("%s: %w", e.name, err)
	}
	defer lock.close()
	if cfg.Plan == "" {
		cfg.Faults = []fault.Kind{kind}
	}
	found, err := chaos.Judge(context.Background(), fleet, cfg,
		chaos.Subject{Name: e.name, Take: lock.judge})
	if err != nil {
		return "", nil, fmt.Errorf("%s: %w", e.name, err)
	}
	had := 100 * found.Stats.Slots.Part()
	text = fmt.Sprintf("%.0f %% had", had)
	if found.Grants > 0 {
		text = fmt.Sprintf("**two holders, %d times**; %s", found.Grants, text)
	}
	if left := found.Checks["leftovers"]; left != nil && left.Found > 0 {
		text += fmt.Sprintf("; %d keys left", left.Found)
	}
	return text, map[string]float64{"grants": float64(found.Grants), "had": had, "holds": float64(found.Stats.Holds)}, nil
}
