// Package stage contains the logic that all tiers use to run a fault plan. It also computes the time bounds that the
// checkers apply to a plan.
//
// C1 to C4 refer to the mutual exclusion, fencing, liveness and server load properties. See
// [github.com/quorumlock/redlock/chaos/check.Claim].
package stage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Stage holds the components that a tier provides to run a plan. The clients first run their workloads while package
// nemesis injects faults into Target. Once all faults are healed, a recovery phase records whether every lock can be
// acquired again, the contents of the store, and any keys that remain on the nodes.
type Stage struct {
	Plan   fault.Plan
	Target nemesis.Victim
	Store  workload.Store
	Log    *history.Log
	// Work runs the clients until ctx is cancelled and returns once they no longer hold any locks.
	Work func(ctx context.Context)
	// Fresh is the Locker used in the recovery phase. It has not been exposed to any faults.
	Fresh workload.Locker
	// Left lists the suite's lock keys that remain on the nodes.
	Left func(ctx context.Context) ([]string, error)
	// Keys is set instead of Left for another lock implementation, which may keep keys such as counters. It describes
	// all keys that the implementation may have written.
	Keys func(ctx context.Context) (map[string]Key, error)
	// Visitor, if set, opens a Locker that the recovery phase uses for a single attempt and then closes.
	Visitor func() (workload.Closer, error)
	// Scripts returns the number of scripts that each node has executed so far. If it is nil, C4 is not checked.
	Scripts func(ctx context.Context) ([]int64, error)
	// Audit records any keys left behind by long locks and releases those locks. It is required if the plan sets
	// Leases.
	Audit func(ctx context.Context) error
}

// Worker returns the plan's client with the given number. Clients are numbered from 1.
func Worker(p fault.Plan, number int, locker workload.Locker, store workload.Store, log workload.Sink) *workload.Client {
	kinds := workload.Mix[p.Work]
	if p.Eager && p.Work == "" {
		kinds = []workload.Kind{workload.Contend}
	}
	from, to := Rest(p)
	client := &workload.Client{
		Number: number, Kind: kinds[(number-1)%len(kinds)], Names: Names(p),
		TTL: p.TTL, Patience: cmp.Or(p.Patience, 2*p.TTL), Permits: p.Permits, Eager: p.Eager, Locker: locker, Store: store, Log: log,
		Dice: fault.NewDice(p.Seed, uint64(100+number)), RestFrom: from, RestTo: to, Cancels: p.Cancel,
		Punctual: !isRealTime(p) && !fault.Has(p, fault.StopClient, fault.Sleep),
	}
	client.Features = chooseRarities(p)
	assignWaiting(p, client)
	if p.Hold > 0 {
		assignDirected(p, client)
	}
	if p.Work == fault.MaintenanceWork {
		assignMaintenance(p, client)
	} else if p.LongTTL > 0 && number > fault.ShortClients {
		client.LongTTL = p.LongTTL
		client.Names = LongLockNames(p)
		client.Leases = p.Leases
		client.Routine = p.Routine
	}
	return client
}

// chooseRarities chooses how often the clients of a plan use each of its features. Some plans use a feature in every
// call, since a bug that needs two concurrent calls with that feature would rarely show otherwise.
func chooseRarities(p fault.Plan) workload.Rarities {
	d := fault.NewDice(p.Seed, 27)
	rarities := make(workload.Rarities)
	for _, f := range p.Features {
		rarities[f] = fault.Pick(d, 1, 2, 4)
	}
	return rarities
}

// Result is the history of a single plan. If Header is empty, the plan was not run.
type Result struct {
	Header  history.Header
	Records []history.Record
	// Err reports a failure of the suite itself, such as a fault that could not be injected. If it is set, the history
	// covers only part of the plan.
	Err error
}

// InjectionError indicates that a fault could not be injected or healed during a real-time run. This can happen on an
// overloaded machine.
type InjectionError struct {
	// Err also includes any later errors from the same plan, because an unhealed fault may have caused them.
	Err error
}

func (e InjectionError) Error() string { return e.Err.Error() }
func (e InjectionError) Unwrap() error { return e.Err }

// Play runs the plan. If ctx is cancelled, it returns the history recorded so far.
//
// An interrupted run skips the rest of the recovery phase. It reports no errors except for a fault that had failed
// earlier, because the signal that cancelled ctx may also have terminated the servers.
func (s *Stage) Play(ctx context.Context) Result {
	stopRecordingStalls := func() {}
	if isRealTime(s.Plan) {
		// A delay of more than the node timeout can make a request to a healthy node fail.
		stopRecordingStalls = recordStalls(s.Log, NodeTimeout(s.Plan.TTL))
	}
	var failedBeforeInterrupt atomic.Pointer[error]
	workCtx := nemesis.WithFailureHandler(ctx, func(err error) {
		if ctx.Err() == nil {
			failedBeforeInterrupt.CompareAndSwap(nil, &err)
		}
	})
	actual := s.Plan
	var errs []error
	if getsOvertime(s.Plan) {
		actual.Duration, errs = s.workWithOvertime(workCtx)
	} else {
		errs = s.workUnderFaults(workCtx)
	}
	// In simulated time a failed injection is a bug, which must fail the run.
	isInvalid := len(errs) > 0 && isRealTime(s.Plan)
	h := Header(actual)
	if ctx.Err() == nil && s.Scripts != nil {
		h.Cost = true
		errs = append(errs, s.recordLoads(ctx))
	}
	if ctx.Err() == nil {
		errs = append(errs, s.runRecoveryPhase(ctx))
	}
	stopRecordingStalls()
	if ctx.Err() != nil {
		s.Log.Add(history.Record{Kind: history.Interrupt, Call: s.Log.Now()})
		errs = nil
		if failed := failedBeforeInterrupt.Load(); failed != nil {
			errs = []error{*failed}
		}
	}
	err := errors.Join(errs...)
	if err != nil && isInvalid {
		err = InjectionError{err}
	}
	return Result{h, s.Log.Records(), err}
}

// workUnderFaults runs the clients and the nemesis for the duration of the plan.
func (s *Stage) workUnderFaults(ctx context.Context) (errs []error) {
	workCtx, stop := context.WithTimeout(ctx, s.Plan.Duration-s.Log.Now())
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() { errs = nemesis.Run(workCtx, s.Target, s.Plan.Faults, s.Log) })
	s.Work(workCtx)
	<-workCtx.Done()
	wg.Wait()
	return errs
}

// recordLoads records how many scripts each node has run.
func (s *Stage) recordLoads(ctx context.Context) error {
	scripts, err := s.Scripts(ctx)
	for i, n := range scripts {
		s.Log.Add(history.Record{Kind: history.Load, Nodes: []int{i + 1}, Return: s.Log.Now(), Value: n})
	}
	return err
}

// runRecoveryPhase runs after all faults are healed. It acquires every lock, reads the store, and looks for leftover
// keys.
func (s *Stage) runRecoveryPhase(ctx context.Context) error {
	var errs []error
	var wg sync.WaitGroup
	names, stored := Expect(s.Plan)
	remaining := s.Plan // The time bounds depend on the locks that may still be on the nodes.
	if s.Plan.Leases && s.Audit != nil {
		errs = append(errs, s.Audit(ctx))
		remaining.LongTTL = s.Plan.TTL
	}
	locker := s.Fresh
	if s.Plan.Hold > 0 {
		locker = contendedLocker{locker, s.Plan}
	}
	for _, name := range names {
		wg.Go(func() { Recover(ctx, locker, name, s.lockModeOf(name), Bound(ForName(remaining, name)), s.Log) })
		time.Sleep(time.Microsecond) // No two calls begin at the same simulated moment.
	}
	wg.Wait()
	for _, name := range stored {
		r := history.Record{Kind: history.Read, Name: name, Token: math.MaxUint64}
		if err := s.Store.Access(ctx, &r); err != nil {
			errs = append(errs, fmt.Errorf("read the store's value for %q: %w", name, err))
			continue
		}
		s.Log.Add(history.Record{Kind: history.Final, Name: name, Call: s.Log.Now(), Value: r.Value})
	}
	if s.Plan.Hold > 0 {
		// The search for leftover keys would take as long as the directed plan itself. The random plans include it.
		return errors.Join(errs...)
	}
	if s.Keys != nil {
		errs = append(errs, s.checkSubjectKeys(ctx, names[0]))
		return errors.Join(errs...)
	}
	keys, err := s.findLeftovers(ctx, names, remaining.LongTTL)
	s.recordLeftovers(ctx, keys)
	errs = append(errs, err)
	if s.Visitor != nil {
		keys, err := s.runVisitors(ctx, names[0])
		s.recordLeftovers(ctx, keys)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// lockModeOf returns how the recovery phase locks a name: with all permits for a semaphore, and otherwise exclusively.
func (s *Stage) lockModeOf(name string) workload.How {
	if strings.HasSuffix(name, workload.Semaphore("")) {
		return workload.How{Mode: history.Permit, Permits: Permits(s.Plan)}
	}
	return workload.How{}
}

// Recover acquires the named lock within bound, releases it, and records the result. For a semaphore, it acquires all
// permits before releasing any. Failures are not recorded if ctx has been cancelled.
func Recover(ctx context.Context, locker workload.Locker, name string, how workload.How, bound time.Duration, log workload.Sink) {
	waitCtx, stop := context.WithTimeout(ctx, bound)
	defer stop()
	r := history.Record{Kind: history.Recover, Name: name, Call: log.Now(), Outcome: history.OK, Mode: how.Mode, Permits: how.Permits}
	var held []workload.Held
	for len(held) < max(how.Permits, 1) && r.Outcome == history.OK {
		if lock, err := locker.Lock(waitCtx, name, how); err != nil {
			r.Outcome = history.Fail
			r.Text = err.Error()
			r.Token = 0
		} else {
			held = append(held, lock)
			r.Token = held[0].Token()
		}
	}
	r.Return = log.Now()
	for _, lock := range held {
		if err := lock.Unlock(ctx); err != nil && r.Text == "" {
			r.Text = fmt.Sprintf("unlock: %v", err)
		}
	}
	if r.Outcome == history.OK || ctx.Err() == nil {
		log.Add(r)
	}
}

// recordLeftovers records leftover keys, unless the cancellation of ctx interrupted the wait for their removal.
func (s *Stage) recordLeftovers(ctx context.Context, keys []string) {
	if ctx.Err() != nil {
		return
	}
	for _, key := range keys {
		s.Log.Add(history.Record{Kind: history.Leftover, Name: key, Call: s.Log.Now()})
	}
}

// findLeftovers returns the keys that released locks leave on the nodes. It first waits a TTL, so that the keys of
// crashed clients expire. It then locks and unlocks each name, and allows the keys only the time of a release to
// disappear. Allowing a whole TTL would hide a missing release, because the key would expire.
//
// A request that a fault has delayed may arrive only now, and a busy machine may be slow. So the test is repeated until
// a deadline, and keys are reported only if no repetition is clean.
func (s *Stage) findLeftovers(ctx context.Context, names []string, longTTL time.Duration) ([]string, error) {
	for end := time.Now().Add(2*Bound(s.Plan) + longTTL); ; {
		workload.Idle(ctx, s.Plan.TTL)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		for i, name := range names {
			if strings.HasSuffix(name, "/long") {
				continue // This name would test nothing that the other names do not.
			}
			// The second attempt gives up while its requests are in flight. The nodes still grant the lock, so the
			// library has to roll it back.
			for _, timeout := range []time.Duration{s.Plan.TTL, s.Plan.TTL / 5000 * time.Duration(i+1)} {
				bound, stop := context.WithTimeout(ctx, timeout)
				if lock, err := s.Fresh.Lock(bound, name, s.lockModeOf(name)); err == nil {
					_ = lock.Unlock(ctx)
				}
				stop()
			}
		}
		if keys, err := s.waitForNoKeys(ctx); err == nil && len(keys) == 0 || time.Now().After(end) {
			return keys, err
		}
	}
}

// waitForNoKeys waits until no lock keys are left, and returns any that remain. It waits at most a quarter of the TTL,
// which is two generous node timeouts.
func (s *Stage) waitForNoKeys(ctx context.Context) ([]string, error) {
	within := s.Plan.TTL / 4
	for end := time.Now().Add(within); ; time.Sleep(within / 20) {
		keys, err := s.Left(ctx)
		if err == nil && len(keys) == 0 || time.Now().After(end) || ctx.Err() != nil {
			return keys, err
		}
	}
}

// runVisitors runs short-lived clients sequentially until three have acquired the lock, and returns the keys that they
// left behind. All nodes are healthy and the lock is free, so each attempt should succeed. A closed Locker must leave
// no key that could block the next client.
func (s *Stage) runVisitors(ctx context.Context, name string) (left []string, err error) {
	for successes, end := 0, time.Now().Add(2*Soon(s.Plan)); successes < 3 && err == nil && ctx.Err() == nil && time.Now().Before(end); {
		var ok bool
		if ok, err = s.visit(ctx, name); !ok || err != nil {
			time.Sleep(s.Plan.TTL / 20)
			continue
		}
		successes++
		switch {
		case s.Plan.Tier == "sim":
			// The simulator checks each Locker when it is closed, and can tell its keys from those of other clients.
		case isRealTime(s.Plan):
			// On a busy machine a node may execute a release after the client has gone. So keys are reported only if
			// later clients keep leaving some until the deadline.
			if left, err = s.waitForNoKeys(ctx); len(left) > 0 {
				successes = 0
			}
		default:
			if left, err = s.Left(ctx); len(left) > 0 {
				return left, err
			}
		}
	}
	return left, err
}

// visit opens a Locker, calls TryLock, releases the lock and closes the Locker. It reports whether both the acquisition
// and the release succeeded.
func (s *Stage) visit(ctx context.Context, name string) (ok bool, err error) {
	r := history.Record{Kind: history.Visit, Name: name, Call: s.Log.Now(), Outcome: history.OK}
	v, err := s.Visitor()
	if err != nil {
		return false, err
	}
	lock, err := v.Lock(ctx, name, workload.How{Try: true})
	if err == nil {
		r.Token = lock.Token()
		err = lock.Unlock(ctx)
	}
	if err != nil {
		r.Outcome, r.Text = history.Fail, err.Error()
	}
	err = v.Close()
	r.Return = s.Log.Now()
	s.Log.Add(r)
	return r.Outcome == history.OK, err
}
