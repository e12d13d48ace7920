// Package stage plays a plan: clients work on a target while the nemesis
// breaks it; then all is healed, and what must work again is tried.
package stage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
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
	Target nemesis.Victim
	Store  workload.Store
	Log    *history.Log
	// Work runs the clients until ctx ends, and returns when they hold nothing
	// any more.
	Work func(ctx context.Context)
	// Fresh is a Locker for the last phase, which no fault has touched.
	Fresh workload.Locker
	// Left lists the keys of ours on the nodes that hold locks.
	Left func(ctx context.Context) ([]string, error)
	// Visitor, if set, makes a client that lives for one try, on nodes that are well.
	Visitor func() (workload.Closer, error)
	// Scripts counts what clients had each node run until now; nil where nobody
	// counts, so that C4 is not claimed.
	Scripts func(ctx context.Context) ([]int64, error)
	// Audit is needed for a plan with Leases. It records the leftovers on the names of long locks, and frees those names.
	Audit func(ctx context.Context) error
}

// Worker makes client number (from 1) of a plan.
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
		Punctual: !realTime(p) && !fault.Has(p, fault.StopClient, fault.Sleep),
	}
	client.Features = rarities(p)
	assignWaiting(p, client)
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

// rarities draws how often the clients of a plan use each of its features. Some plans use a feature in every call,
// since a fault that needs two such calls to meet would hardly show otherwise.
func rarities(p fault.Plan) workload.Rarities {
	d := fault.NewDice(p.Seed, 27)
	drawn := make(workload.Rarities)
	for _, f := range p.Features {
		drawn[f] = fault.Pick(d, 1, 2, 4)
	}
	return drawn
}

// Result is what became of a plan. With an empty Header nothing was played.
type Result struct {
	Header  history.Header
	Records []history.Record
	Err     error // what could not be done: the run proves less than it says
}

// Play runs the plan. ctx ends it early, and what ran until then counts.
//
// Nothing counts that fails afterwards, since the signal that has ended ctx may have ended the
// servers too: the last phase is left out, or cut short.
func (s *Stage) Play(ctx context.Context) Result {
	played := s.Plan
	var errs []error
	if getsOvertime(s.Plan) {
		played.Duration, errs = s.workWithOvertime(ctx)
	} else {
		errs = s.workUnderFaults(ctx)
	}
	h := Header(played)
	if ctx.Err() == nil && s.Scripts != nil {
		h.Cost = true
		errs = append(errs, s.recordLoads(ctx))
	}
	if ctx.Err() == nil {
		errs = append(errs, s.lastPhase(ctx))
	}
	if ctx.Err() != nil {
		s.Log.Add(history.Record{Kind: history.Interrupt, Call: s.Log.Now()})
		errs = nil
	}
	return Result{h, s.Log.Records(), errors.Join(errs...)}
}

// workUnderFaults runs the clients and the nemesis for the duration of the plan.
func (s *Stage) workUnderFaults(ctx context.Context) (errs []error) {
	acting, stop := context.WithTimeout(ctx, s.Plan.Duration-s.Log.Now())
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() { errs = nemesis.Run(acting, s.Target, s.Plan.Faults, s.Log) })
	s.Work(acting)
	<-acting.Done()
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

// lastPhase tries what must work again when all faults are healed.
func (s *Stage) lastPhase(ctx context.Context) error {
	var errs []error
	var wg sync.WaitGroup
	names, stored := Expect(s.Plan)
	remaining := s.Plan // The waits follow from the locks that may still be on the nodes.
	if s.Plan.Leases && s.Audit != nil {
		errs = append(errs, s.Audit(ctx))
		remaining.LongTTL = s.Plan.TTL
	}
	for _, name := range names {
		wg.Go(func() { Recover(ctx, s.Fresh, name, s.how(name), Bound(ForName(remaining, name)), s.Log) })
		time.Sleep(time.Microsecond) // no two at the same moment
	}
	wg.Wait()
	for _, name := range stored {
		r := history.Record{Kind: history.Read, Name: name, Token: math.MaxUint64}
		if err := s.Store.Access(ctx, &r); err != nil {
			errs = append(errs, fmt.Errorf("the store's value for %q: %w", name, err))
			continue
		}
		s.Log.Add(history.Record{Kind: history.Final, Name: name, Call: s.Log.Now(), Value: r.Value})
	}
	keys, err := s.leftovers(ctx, names, remaining.LongTTL)
	s.recordLeftovers(ctx, keys)
	errs = append(errs, err)
	if s.Visitor != nil {
		keys, err := s.visits(ctx, names[0])
		s.recordLeftovers(ctx, keys)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// how is what of a name must be had in the end: of a semaphore, all permits.
func (s *Stage) how(name string) workload.How {
	if strings.HasSuffix(name, workload.Semaphore("")) {
		return workload.How{Mode: history.Permit, Permits: Permits(s.Plan)}
	}
	return workload.How{}
}

// Recover acquires a name within the bound, lets it go, and records both. Of a
// semaphore it is all permits at once. A failure is not recorded if ctx has ended.
func Recover(ctx context.Context, locker workload.Locker, name string, how workload.How, bound time.Duration, log workload.Sink) {
	patience, stop := context.WithTimeout(ctx, bound)
	defer stop()
	r := history.Record{Kind: history.Recover, Name: name, Call: log.Now(), Outcome: history.OK, Mode: how.Mode, Permits: how.Permits}
	var held []workload.Held
	for len(held) < max(how.Permits, 1) && r.Outcome == history.OK {
		if k, err := locker.Lock(patience, name, how); err != nil {
			r.Outcome = history.Fail
			r.Text = err.Error()
			r.Token = 0
		} else {
			held = append(held, k)
			r.Token = held[0].Token()
		}
	}
	r.Return = log.Now()
	for _, k := range held {
		if err := k.Unlock(ctx); err != nil && r.Text == "" {
			r.Text = fmt.Sprintf("unlock: %v", err)
		}
	}
	if r.Outcome == history.OK || ctx.Err() == nil {
		log.Add(r)
	}
}

// recordLeftovers records keys that were left, unless ctx has cut short the wait for them to go.
func (s *Stage) recordLeftovers(ctx context.Context, keys []string) {
	if ctx.Err() != nil {
		return
	}
	for _, key := range keys {
		s.Log.Add(history.Record{Kind: history.Leftover, Name: key, Call: s.Log.Now()})
	}
}

// leftovers looks whether locks leave keys behind. What crashed clients left has
// expired a TTL after all was healed. Then each name is used once more, and
// nothing may remain of that for longer than a release takes: not a TTL, since by
// then any key is gone, whoever forgot it.
//
// What a fault has held up may arrive only now, and a busy machine may be late. So
// keys count when they are there each time, until the end of the bound.
func (s *Stage) leftovers(ctx context.Context, names []string, longTTL time.Duration) ([]string, error) {
	for end := time.Now().Add(2*Bound(s.Plan) + longTTL); ; {
		workload.Idle(ctx, s.Plan.TTL)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		for i, name := range names {
			if strings.HasSuffix(name, "/long") {
				continue // a lock like the others
			}
			// The second gives up while its requests are on their way: nodes grant it all the
			// same, and it has to be rolled back.
			for _, patience := range []time.Duration{s.Plan.TTL, s.Plan.TTL / 5000 * time.Duration(i+1)} {
				bound, stop := context.WithTimeout(ctx, patience)
				if k, err := s.Fresh.Lock(bound, name, s.how(name)); err == nil {
					_ = k.Unlock(ctx)
				}
				stop()
			}
		}
		if keys, err := s.remain(ctx); err == nil && len(keys) == 0 || time.Now().After(end) {
			return keys, err
		}
	}
}

// remain waits until no key is left, for two node timeouts at most, and those are long.
func (s *Stage) remain(ctx context.Context) ([]string, error) {
	within := s.Plan.TTL / 4
	for end := time.Now().Add(within); ; time.Sleep(within / 20) {
		keys, err := s.Left(ctx)
		if err == nil && len(keys) == 0 || time.Now().After(end) || ctx.Err() != nil {
			return keys, err
		}
	}
}

// visits has clients come one after the other that live for one try. All nodes are
// well and nobody holds anything, so the first gets the lock, and leaves in order:
// nothing of it may be there when it has gone, neither for the next nor on a node.
func (s *Stage) visits(ctx context.Context, name string) (left []string, err error) {
	for had, end := 0, time.Now().Add(2*Soon(s.Plan)); had < 3 && err == nil && ctx.Err() == nil && time.Now().Before(end); {
		var ok bool
		if ok, err = s.visit(ctx, name); !ok || err != nil {
			time.Sleep(s.Plan.TTL / 20)
			continue
		}
		had++
		switch {
		case s.Plan.Tier == "sim": // each Locker looks for itself when it is closed, and knows what is a stray of others
		case realTime(s.Plan):
			// On a busy machine a node may do what it was asked after the client has gone.
			// So keys count if the next clients leave some too, until the end of the bound.
			if left, err = s.remain(ctx); len(left) > 0 {
				had = 0
			}
		default:
			if left, err = s.Left(ctx); len(left) > 0 {
				return left, err
			}
		}
	}
	return left, err
}

func (s *Stage) visit(ctx context.Context, name string) (ok bool, err error) {
	r := history.Record{Kind: history.Visit, Name: name, Call: s.Log.Now(), Outcome: history.OK}
	v, err := s.Visitor()
	if err != nil {
		return false, err
	}
	k, err := v.Lock(ctx, name, workload.How{Try: true})
	if err == nil {
		r.Token = k.Token()
		err = k.Unlock(ctx)
	}
	if err != nil {
		r.Outcome, r.Text = history.Fail, err.Error()
	}
	err = v.Close()
	r.Return = s.Log.Now()
	s.Log.Add(r)
	return r.Outcome == history.OK, err
}
