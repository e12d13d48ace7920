// Package stage plays a plan: clients work on a target while the nemesis
// breaks it; then all is healed, and what must work again is tried.
package stage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Stage is what a tier brings.
type Stage struct {
	Plan   fault.Plan
	Target nemesis.Target
	Store  workload.Store
	Log    *history.Log
	// Work runs the clients until ctx ends, and returns when they hold nothing
	// any more. Workers makes one for clients in this process.
	Work func(ctx context.Context)
	// Fresh is a Locker for the last phase, which no fault has touched.
	Fresh workload.Locker
	// Left lists the keys of ours on the nodes that hold locks.
	Left func(ctx context.Context) ([]string, error)
	// Visitor makes a client that lives for one try, on nodes that are well.
	Visitor func() (workload.Closer, error)
	// Scripts counts what clients had each node run until now; nil where nobody
	// counts, so that C4 is not claimed.
	Scripts func(ctx context.Context) ([]int64, error)
}

// Names are those that the clients of a plan contend for; those that are held
// for long are apart.
func Names(p fault.Plan) (names []string) {
	for i := range p.Names {
		name := fmt.Sprintf("chaos/%d", i+1)
		if p.Work == "any" && i%2 > 0 { // the same but for the braces, which decide on a hash slot
			name = "{" + names[i-1] + "}"
		}
		names = append(names, name)
	}
	return names
}

// every is Names and those that workloads make of them.
func every(p fault.Plan) (names []string) {
	for _, n := range Names(p) {
		names = append(names, n, n+"/long")
		if p.Work == "permits" {
			names = append(names, workload.Semaphore(n))
		}
	}
	return names
}

// Settling is how long after the end of the last fault a node may need to be
// found back: the longest pause of a breaker, and the time to catch up.
const Settling = 2 * time.Second

// Bound is how long a name may take to be acquirable after all was healed: what
// crashed holders left expires within a TTL, and a majority that may have
// forgotten is in quarantine for a MaxTTL. (A clock that steps back prolongs one.)
func Bound(p fault.Plan) time.Duration {
	bound := p.TTL + Settling
	if p.Work == "any" || len(p.TTLs) > 0 { // clients have TTLs of their own, up to the longest
		bound = p.Longest() + Settling
	}
	if slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.Kind.Forgets() || f.Kind == fault.Jump }) {
		bound += quarantine(p)
	}
	if realTime(p) {
		bound += busy
	}
	return bound
}

// beside is for how long at most a master is served beside its replica: quarantines
// are longer by that.
func beside(p fault.Plan) (most time.Duration) {
	for _, f := range p.Faults {
		if f.Kind == fault.Failover {
			most = max(most, f.For+p.TTL/20)
		}
	}
	return most
}

// Voting is how long a node that may have forgotten locks does not vote at most.
func Voting(p fault.Plan) time.Duration { return quarantine(p) + time.Second }

func quarantine(p fault.Plan) time.Duration { return max(p.Longest(), p.Least()) + beside(p) }

func realTime(p fault.Plan) bool {
	return slices.Contains([]string{"processes", "docker", "nodes"}, p.Tier)
}

// Soon is how long a name may stay free at most that somebody wants, while a majority
// of the nodes is well (C3): some looks of one who waits, each a tenth of a TTL after
// the one before.
func Soon(p fault.Plan) time.Duration {
	if realTime(p) {
		return p.TTL/2 + busy
	}
	return slices.Max(append([]time.Duration{p.TTL}, p.TTLs...)) / 2
}

// Strays is how long after an outage a request may arrive that was lost in it, and whose
// client has ended, so that nobody releases what it takes: TCP sends it again after pauses
// that double, the last of which is as long as the outage and a bit.
func Strays(p fault.Plan, outage time.Duration) time.Duration {
	ends := p.Work == "once" || p.Work == "any" || slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.Kind == fault.KillClient })
	if !ends {
		return 0
	}
	return outage + 5*min(p.TTL, 500*time.Millisecond)/4
}

// busy is how much longer it may take on a machine that has other things to do:
// in real time it is only there to catch a name that is stuck. Simulated time is
// exact.
const busy = 10 * time.Second

// Play runs the plan. ctx ends it early, and what ran until then counts. The
// error joins what the target could not do.
func (s *Stage) Play(ctx context.Context) error {
	acting, stop := context.WithTimeout(ctx, s.Plan.Duration-s.Log.Now())
	defer stop()
	var errs []error
	var wg sync.WaitGroup
	wg.Go(func() { errs = nemesis.Run(acting, s.Target, s.Plan.Faults, s.Log) })
	s.Work(acting)
	wg.Wait()

	after := context.WithoutCancel(ctx)
	errs = append(errs, s.loads(after))
	for _, name := range every(s.Plan) {
		wg.Go(func() { Recover(after, s.Fresh, name, how(name), Bound(s.Plan), s.Log) })
		time.Sleep(time.Microsecond) // no two at the same moment
	}
	wg.Wait()
	errs = append(errs, s.final(after), s.leftovers(after), s.visits(after))
	return errors.Join(errs...)
}

// how is what of a name must be had in the end: of a semaphore, all permits.
func how(name string) workload.How {
	if strings.HasSuffix(name, workload.Semaphore("")) {
		return workload.How{Mode: history.Permit, Permits: workload.Permits}
	}
	return workload.How{}
}

// Recover acquires a name within the bound, lets it go, and records both. Of a
// semaphore it is all permits at once.
func Recover(ctx context.Context, locker workload.Locker, name string, how workload.How, bound time.Duration, log workload.Sink) {
	ctx, stop := context.WithTimeout(ctx, bound)
	defer stop()
	r := history.Record{Kind: history.Recover, Name: name, Call: log.Now(), Outcome: history.OK, Mode: how.Mode, Permits: how.Permits}
	k, err := locker.Lock(ctx, name, how)
	for n := 1; n < how.Permits && err == nil; n++ {
		var more workload.Held
		if more, err = locker.Lock(ctx, name, how); err == nil {
			defer func() { _ = more.Unlock(context.WithoutCancel(ctx)) }()
		}
	}
	r.Return = log.Now()
	if err != nil {
		r.Outcome, r.Text = history.Fail, err.Error()
		if k != nil { // but not all permits
			_ = k.Unlock(context.WithoutCancel(ctx))
		}
		log.Add(r)
		return
	}
	r.Token = k.Token()
	if err := k.Unlock(ctx); err != nil {
		r.Text = fmt.Sprintf("unlock: %v", err)
	}
	log.Add(r)
}

// final records what the store came to.
func (s *Stage) final(ctx context.Context) error {
	var errs []error
	for _, name := range Names(s.Plan) {
		value, err := s.Store.Final(ctx, name)
		if err != nil {
			errs = append(errs, fmt.Errorf("the store's value for %q: %w", name, err))
			continue
		}
		s.Log.Add(history.Record{Kind: history.Final, Name: name, Call: s.Log.Now(), Value: value})
	}
	return errors.Join(errs...)
}
