package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	// Take acquires the lock on name, and waits for it until ctx ends. The lock expires after ttl unless it is renewed.
	// ctx also ends when Take returns, so the lock must not depend on ctx.
	Take func(ctx context.Context, name string, ttl time.Duration) (*Taken, error)
	// Tokens says that each lock has a fencing token, so that C2 is claimed.
	Tokens bool
	// RoundTrip is the longest time that a request and its reply take, including the pauses of a busy machine. If it is
	// set, C3 is checked for each call with the bounds of this library: no caller may be left waiting for a free name,
	// or be overtaken. If it is zero, C3 only requires that some caller gets a free name.
	RoundTrip time.Duration
}

// Taken is a lock that a Subject took.
type Taken struct {
	// Unlock releases the lock. It must not be nil.
	Unlock func(ctx context.Context) error
	// Lost is closed when the holder learns that it has lost the lock. It is nil if losses are not reported.
	Lost <-chan struct{}
	// Until returns the present end of the lock's validity, which applies even if Lost is not closed. If Until is nil,
	// the lock counts as valid until Lost is closed. If both are nil, it counts as valid for one TTL from the call of
	// Take.
	Until func() time.Time
	// Token is the fencing token, if Subject.Tokens is set.
	Token uint64
}

// Judge is like [Attack], but tests the lock of another library. It injects faults into the fleet while clients use
// that lock, and reports which claims were violated. C1 says that no two clients hold a name at the same time, C2 that
// fencing tokens protect the store, and C3 that a free name can be acquired. If the lock does not promise to survive
// every kind of fault, list the kinds that it should survive in cfg.Faults.
//
// The random plans are followed by a data loss plan, which flushes all nodes while one client holds a lock and others
// ask for it. A lock that relies only on its keys, such as SET NX, then gets two holders. If the history does not show
// that situation, or if the fleet comes from [redlocktest.Before] and cannot be flushed, [Found.Err] reports that data
// loss was not tested. The data loss plan is omitted if cfg.Plan is set, or if cfg.Faults is set and lacks [fault.Flush].
//
// After a data loss, the lock must be available again within twice cfg.TTL plus 12 s. Raise cfg.TTL to the length of the
// lock's quarantine if that is longer, or if Subject.RoundTrip is set.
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
	p.replayFormat = "to replay: call cfg, err := chaos.Load(%q, cfg), then pass cfg to chaos.Judge"
	p.Play = func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
		p.Fencing = p.Fencing && lock.Tokens
		warmUp(ctx, p, locker)
		o := inProcessStage(p, target, procs.Admins(fleet), locker, func(int) workload.Locker { return locker }).Play(ctx)
		o.Header.Lock = cmp.Or(lock.Name, "unnamed") // A history without a name would be judged call by call.
		o.Header.RoundTrip = lock.RoundTrip
		if locker.missingUnlock.Load() {
			o.Err = errors.Join(errNoUnlock, o.Err)
		}
		return Outcome(o)
	}
	found := playUntilFloors(ctx, nil, cfg, p)
	if !cfg.wantsDataLoss() {
		return found, ctx.Err()
	}
	if !fleet.Abilities().Empty {
		found.addCheck(untestedDataLoss(cfg.Seed, dataLossUnsupported))
	} else if missed := playDataLoss(ctx, cfg, p, found); missed {
		found.addCheck(untestedDataLoss(cfg.Seed, dataLossMissed))
	}
	return found, ctx.Err()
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
	taken, err := s.Take(ctx, name, ttl)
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

var errOver = errors.New("chaos: the lock is no longer held")

// watch cancels the lock's context when the lock expires or is lost.
func (h *subjectLock) watch() {
	for h.Err() == nil {
		select {
		case <-time.After(time.Until(h.Until())):
		case <-h.Lost:
		case <-h.ctx.Done():
		}
	}
	h.cancel(errOver)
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
		return errOver
	default:
	}
	if h.ctx.Err() != nil || !time.Now().Before(h.Until()) {
		return errOver
	}
	return nil
}

func (h *subjectLock) Unlock(ctx context.Context) error {
	h.cancel(errOver)
	return h.Taken.Unlock(ctx)
}
