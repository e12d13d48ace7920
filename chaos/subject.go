package chaos

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
)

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

// retryingLocker is the Locker of the recovery phase. Many libraries give up after a number of attempts, which does not
// mean that the lock is stuck: a key whose release was lost remains for a whole TTL.
type retryingLocker struct{ *subjectLocker }

func (r retryingLocker) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	for {
		lock, err := r.subjectLocker.Lock(ctx, name, how)
		if err == nil || errors.Is(err, errNoUnlock) {
			return lock, err
		}
		workload.Idle(ctx, r.ttl/10)
		if ctx.Err() != nil {
			return nil, err
		}
	}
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
