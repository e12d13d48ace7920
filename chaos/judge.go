package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

// Subject describes a lock implementation for [Judge] to test.
type Subject struct {
	// Name identifies the implementation in reports.
	Name string
	// Take acquires the named lock, blocking until it succeeds or ctx is cancelled. The lock expires after ttl unless
	// it is renewed. ctx is also cancelled when Take returns, so the lifetime of the lock must not depend on it.
	Take func(ctx context.Context, name string, ttl time.Duration) (*Taken, error)
	// Tokens indicates that every lock has a fencing token, and enables the fencing checks (C2).
	Tokens bool
	// RoundTrip is the maximum round-trip time of a request, including scheduling delays on a loaded machine. If it is
	// set, liveness (C3) is checked for each call against the same limits as this library: callers must not be left
	// waiting for a free lock or be overtaken. If it is zero, C3 requires only that some caller acquires a free lock.
	RoundTrip time.Duration
}

// Taken is a lock acquired by Subject.Take.
type Taken struct {
	// Unlock releases the lock. It must not be nil. It is called once, even if the lock has expired or was lost.
	Unlock func(ctx context.Context) error
	// Lost is closed when the holder detects that the lock was lost. Leave it nil if the implementation does not report
	// losses.
	Lost <-chan struct{}
	// Until returns the lock's current expiry time, which applies even if Lost has not been closed. If Until is nil,
	// the lock is considered valid until Lost is closed. If both are nil, it is considered valid for one TTL after Take
	// was called.
	Until func() time.Time
	// Token is the fencing token, if Subject.Tokens is set.
	Token uint64
}

// Judge is like [Attack], but tests another lock implementation. It injects faults into the fleet while clients use the
// lock, and checks that no two clients hold a lock at the same time (C1), that fencing tokens protect the store (C2),
// and that a free lock can be acquired (C3). If the implementation tolerates only some kinds of faults, list them in
// cfg.Faults.
//
// After the random plans, Judge runs short directed plans that expose common mistakes, such as an Unlock that does not
// compare the value. [Found.Err] says what to check if one of them fails. They are skipped if cfg.Plan is set, and they
// use only faults that cfg.Faults and the fleet allow. Most need network faults, so start real servers with
// [redlocktest.Proxied]. If neither cfg.Runs nor cfg.Duration is set, a random plan lasts ten times cfg.TTL instead of
// twenty, so that the whole run takes about 15 s.
//
// Finally, Judge runs a data loss plan, which flushes all nodes while one client holds a lock and others try to acquire
// it. An implementation that relies only on its keys, such as a plain SET NX lock, then grants the lock to a second
// client. [Found.Err] reports that data loss was not tested if the flush did not coincide with a held and contended
// lock, or if the fleet was created by [redlocktest.Before] and cannot be flushed. The data loss plan is skipped if
// cfg.Plan is set, or if cfg.Faults is set and does not include [fault.Flush].
//
// After data loss, the lock must become available again within twice cfg.TTL plus 12 s. Some implementations refuse
// locks for a quarantine period after data loss. Increase cfg.TTL to the length of the quarantine if the quarantine
// exceeds this limit or if Subject.RoundTrip is set.
func Judge(ctx context.Context, fleet *redlocktest.Fleet, cfg Config, lock Subject) (*Found, error) {
	if lock.Take == nil {
		return nil, errors.New("chaos: Subject.Take must not be nil")
	}
	if lock.RoundTrip < 0 {
		return nil, errors.New("chaos: Subject.RoundTrip must not be negative")
	}
	cfg.Work = Exclusive
	cfg, p, err := cfg.forFleet(fleet, lock.Tokens)
	if err != nil {
		return nil, err
	}
	if plan, err := fault.ParsePlan(cfg.Plan); err == nil && (plan.Work == fault.LeaderWork || plan.Work == fault.MaintenanceWork) {
		return nil, fmt.Errorf("chaos: the plan specifies \"work %s\", which Judge does not support: run it against this library with Attack",
			plan.Work)
	}
	locker, target := &subjectLocker{Subject: lock, ttl: cfg.TTL}, &procs.Nodes{Fleet: fleet}
	p.What = "the lock implementation " + lock.Name + " on your own nodes"
	p.replayFormat = "to replay: pass the Config returned by chaos.Load(%q, cfg) to chaos.Judge"
	p.Play = func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
		p.Fencing = p.Fencing && lock.Tokens
		warmUp(ctx, p, locker)
		o := inProcessStage(p, target, procs.Admins(fleet), locker, func(int) workload.Locker { return locker }).Play(ctx)
		// An empty name is reserved for handwritten histories.
		o.Header.Lock = cmp.Or(lock.Name, "unnamed")
		o.Header.RoundTrip = lock.RoundTrip
		if locker.missingUnlock.Load() {
			o.Err = errors.Join(errNoUnlock, o.Err)
		}
		return Outcome(o)
	}
	if cfg.Runs == 0 && cfg.Duration == 0 {
		p.Plan = firstHalfOf(p.Plan)
	}
	found := runUntilCovered(ctx, nil, cfg, p)
	if cfg.Plan == "" {
		runDirectedPlans(ctx, cfg, p, found)
	}
	if !cfg.wantsDataLoss() {
		return found, ctx.Err()
	}
	if !fleet.Abilities().Empty {
		found.addCheck(untestedDataLoss(cfg.Seed, dataLossUnsupported))
	} else if missed := runDataLossPlan(ctx, cfg, p, found); missed {
		found.addCheck(untestedDataLoss(cfg.Seed, dataLossMissed))
	}
	return found, ctx.Err()
}

// firstHalfOf returns a generator of plans that end halfway, which leaves time for the directed plans in a default run.
func firstHalfOf(generate func(uint64, Config) fault.Plan) func(uint64, Config) fault.Plan {
	return func(seed uint64, cfg Config) fault.Plan {
		p := generate(seed, cfg)
		p.Duration /= 2
		p.Faults = slices.DeleteFunc(p.Faults, func(f fault.Fault) bool { return f.At >= p.Duration-p.TTL })
		return p
	}
}

// warmUp acquires and releases a lock, so that a plan does not begin during the quarantine of new nodes. The result is
// discarded, because the plan itself detects a lock that is never granted.
func warmUp(ctx context.Context, p fault.Plan, locker workload.Locker) {
	stage.Recover(ctx, locker, "chaos/warmup", workload.How{}, stage.Bound(p), history.NewLog(nil))
}

var errNoUnlock = errors.New("chaos: Subject.Take returned a lock without an Unlock function: set Taken.Unlock or return an error")

// subjectLocker adapts a Subject to workload.Locker.
type subjectLocker struct {
	Subject
	ttl           time.Duration
	missingUnlock atomic.Bool
}

// Refused always returns false, because the suite cannot interpret the errors of another library.
func (*subjectLocker) Refused(error) bool { return false }

func (s *subjectLocker) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	ttl, began := cmp.Or(how.Lease, s.ttl), time.Now()
	takeCtx, cancel := context.WithCancel(ctx)
	taken, err := s.Take(takeCtx, name, ttl)
	cancel()
	if err != nil {
		return nil, err
	}
	if taken == nil || taken.Unlock == nil {
		s.missingUnlock.Store(true)
		return nil, errNoUnlock
	}
	h := &subjectLock{Taken: taken, until: taken.Until}
	if h.until == nil {
		ends := began.Add(ttl)
		if taken.Lost != nil {
			ends = began.Add(forever)
		}
		h.until = func() time.Time { return ends }
	}
	h.ctx, h.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	go h.watch()
	return h, nil
}

// subjectLock adapts a Taken to workload.Held.
type subjectLock struct {
	*Taken
	until  func() time.Time
	ctx    context.Context
	cancel context.CancelCauseFunc
	// lostAt is when Lost was first seen to be closed.
	lostAt atomic.Pointer[time.Time]
}

const forever = 365 * 24 * time.Hour

var errNotHeld = errors.New("chaos: the lock is no longer held")

// watch cancels the lock's context when the lock expires or is lost.
func (h *subjectLock) watch() {
	for h.Err() == nil {
		select {
		case <-time.After(time.Until(h.Until())):
		case <-h.Lost:
		case <-h.ctx.Done():
		}
	}
	h.cancel(errNotHeld)
}

func (h *subjectLock) Context() context.Context { return h.ctx }
func (h *subjectLock) Token() uint64            { return h.Taken.Token }

func (h *subjectLock) Until() time.Time {
	until := h.until()
	if lost := h.lostAt.Load(); lost != nil && lost.Before(until) {
		return *lost
	}
	return until
}

func (h *subjectLock) Err() error {
	select {
	case <-h.Lost:
		now := time.Now()
		h.lostAt.CompareAndSwap(nil, &now)
		return errNotHeld
	default:
	}
	if h.ctx.Err() != nil || !time.Now().Before(h.Until()) {
		return errNotHeld
	}
	return nil
}

func (h *subjectLock) Unlock(ctx context.Context) error {
	h.cancel(errNotHeld)
	return h.Taken.Unlock(ctx)
}
