package ladder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/internal/scenario"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

// Run tests each flawed rung with the schedule that exposes its flaw, and tests this library with all schedules, using
// real redis-server processes. Every rung except the last is expected to produce a finding.
//
// Run returns an error if a schedule could not be executed. If ctx is cancelled, it returns ctx.Err() and only the
// rungs that have already produced a finding.
func Run(ctx context.Context) ([]report.Rung, error) {
	found := make([]report.Rung, len(Rungs()))
	var errs error
	var mu sync.Mutex
	var all sync.WaitGroup
	running := make(chan struct{}, 6) // Schedules mostly wait, so several can run concurrently.
	for i, r := range Rungs() {
		entry := &found[i]
		entry.Name, entry.Flaw = r.Title, r.Flaw
		for _, s := range schedules {
			if r.Flaw != "" && r.exposedBy != s.name {
				continue
			}
			entry.Schedule = strings.TrimPrefix(entry.Schedule+"; "+s.name, "; ")
			all.Go(func() {
				running <- struct{}{}
				holds, findings, err := r.runWithRetries(ctx, s)
				<-running
				mu.Lock()
				defer mu.Unlock()
				entry.Holds += holds
				errs = errors.Join(errs, err)
				if r.Flaw == "" && len(findings) > 0 || slices.ContainsFunc(findings, s.isExpectedFinding) {
					entry.Found, entry.Evidence = true, findings[0].Text
				}
			})
		}
	}
	all.Wait()
	if ctx.Err() != nil {
		return slices.DeleteFunc(found, func(r report.Rung) bool { return !r.Found }), ctx.Err()
	}
	return found, errs
}

// isExpectedFinding reports whether f is the violation that the schedule is designed to expose.
func (s schedule) isExpectedFinding(f check.Finding) bool {
	if s.doubleHolders == nil {
		return f.Kind == check.Stuck
	}
	var pair []int
	for _, r := range f.Records {
		pair = append(pair, r.Client)
	}
	slices.Sort(pair)
	return f.Kind == check.DoubleGrant && slices.Equal(pair, s.doubleHolders)
}

// runWithRetries runs a schedule. If the schedule fails or misses the expected flaw, the machine may be busy. It is
// then repeated with twice the TTL, which doubles all its times.
func (r Rung) runWithRetries(ctx context.Context, s schedule) (holds int, findings []check.Finding, err error) {
	for ttl := 2 * time.Second; ttl <= 32*time.Second && ctx.Err() == nil; ttl *= 2 {
		holds, findings, err = r.runOnce(ctx, s, ttl)
		if err == nil && (r.exposedBy != s.name || slices.ContainsFunc(findings, s.isExpectedFinding)) {
			break
		}
	}
	if ctx.Err() != nil {
		return 0, nil, ctx.Err() // The signal that cancelled ctx may have stopped the servers too.
	}
	if err != nil {
		err = fmt.Errorf("%s, %s: %w", r.Title, s.name, err)
	}
	return holds, findings, err
}

// fixture holds the servers and the history of one schedule on one rung.
type fixture struct {
	scenario.Scenario
	rung  Rung
	fleet *redlocktest.Fleet
}

// runOnce runs a schedule on new servers. It checks only what a lock without tokens can guarantee: mutual exclusion,
// and that the lock can be acquired again.
func (r Rung) runOnce(ctx context.Context, s schedule, ttl time.Duration) (holds int, findings []check.Finding, err error) {
	fleet, err := redlocktest.Start(r.nodes(), redlocktest.Processes())
	if err != nil {
		return 0, nil, err
	}
	defer fleet.Close()
	f := &fixture{scenario.Scenario{Name: lockName, TTL: ttl, LockTimeout: ttl * 3 / 2}, r, fleet}
	records, err := f.Run(ctx, func() {
		first := f.newActor()
		if ours, ok := first.Locker.(workload.Redlock); ok {
			f.Bootstrap(ours.Locker)
		}
		s.run(f, first)
	})
	plan := fault.Plan{Tier: "ladder", Nodes: r.nodes(), Clients: 3, Names: 1, TTL: ttl, MaxTTL: ttl, Duration: 5 * ttl, Guard: true}
	h := history.Header{Plan: plan.String(), Lock: r.Title, Leases: true}
	sum := check.Records(h, records, check.Tally{})
	return sum.Stats.Holds, sum.Violations(), err
}

// actor is a client with its own connections, so that the servers see it as a separate process.
type actor struct {
	scenario.Actor
	*clientHook
}

func (f *fixture) newActor() actor {
	hook, clients := &clientHook{}, f.fleet.Clients()
	for _, c := range clients {
		c.AddHook(hook)
	}
	lock, end, err := f.rung.Open(clients, f.TTL)
	f.RequireNoError(err)
	f.Defer(end)
	return actor{f.NewActor(lock), hook}
}
