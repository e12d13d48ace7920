package multilock

import (
	"context"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/redlock"
)

// Member identifies a lock by its Locker and name.
type Member struct {
	locker *redlock.Locker
	name   string
}

// On returns a Member for use with [Join].
func On(locker *redlock.Locker, name string) Member {
	return Member{locker: locker, name: strings.Clone(name)}
}

// Set describes a group of locks or semaphore permits that are acquired together. A Set can be reused. Goroutines that
// share a Set compete for its locks in the same way as separate processes.
type Set struct {
	names []string

	// acquirerOfName[i] is the part of a Locker that acquires names[i].
	acquirerOfName []*acquire.Acquirer

	// semaphore and permitCount are used instead of names in a Set created by Permits.
	semaphore   *redlock.Semaphore
	permitCount int
}

// New creates a Set of locks on a single Locker. It requires between 1 and 100 distinct, non-empty names; otherwise
// Lock and TryLock return ErrConfig.
func New(locker *redlock.Locker, names ...string) *Set {
	acquirerOfName := slices.Repeat([]*acquire.Acquirer{acquirerOf(locker)}, len(names))
	copies := make([]string, len(names))
	for i, name := range names {
		copies[i] = strings.Clone(name)
	}
	return &Set{names: copies, acquirerOfName: acquirerOfName}
}

// Join creates a Set of locks that spans several Lockers. It accepts up to 1,000 Lockers and 10,000 members, with up to
// 100 members per Locker; otherwise Lock and TryLock return ErrConfig.
//
// The same name can be used with more than one Locker, provided that the Lockers have different nodes. If they have the
// same nodes, the members refer to the same lock, which cannot be acquired twice, so Lock and TryLock return ErrConfig.
// This conflict is not detected for Lockers that have not yet connected to their nodes.
func Join(members ...Member) *Set {
	s := &Set{}
	for _, m := range members {
		s.names = append(s.names, m.name)
		s.acquirerOfName = append(s.acquirerOfName, acquirerOf(m.locker))
	}
	return s
}

// Permits creates a Set of n permits from a semaphore, where n is at most 100. The permits are acquired together or not
// at all, and none are held while waiting. The request waits in the same queue as requests for single permits.
//
// Pass [redlock.Fair] when locking the Set. Otherwise, a request for 6 of 8 permits can starve on a busy semaphore,
// even if the other jobs take only 1 to 3 s.
//
// If callers give up by cancelling the context, set a shorter limit with [redlock.Wait] or a context deadline.
// Otherwise, an overloaded queue of requests that arrive at regular intervals can stall although permits are free.
func Permits(semaphore *redlock.Semaphore, n int) *Set {
	return &Set{semaphore: semaphore, permitCount: n}
}

// Lock acquires all locks in the set, blocking until they are available. Options apply to each lock individually,
// except that Wait, like ctx, limits the call as a whole.
//
// If Lock returns an error, none of the locks are held. It returns the same errors as [redlock.Locker.Lock], for the
// lock that could not be acquired. An ErrConfig error lists all invalid names and options. Reentrant is always rejected
// with ErrConfig, as is Fair if the set spans several Lockers.
//
// To avoid a deadlock, Lock returns ErrHeld immediately if ctx is derived from a lock whose name is in the set. It also
// returns ErrHeld if ctx is derived from permits of the same semaphore and too few other permits remain to satisfy the
// request. A separate goroutine that should wait must use a context that is not derived from those locks or permits;
// see [redlock.Locker.Lock].
func (s *Set) Lock(ctx context.Context, opts ...redlock.LockOption) (*Lock, error) {
	return s.acquire(ctx, opts, false)
}

// TryLock acquires all locks in the set if they are all available. It sends one round of requests per Locker,
// sequentially. The Wait option only limits how long each round waits for unresponsive nodes.
//
// TryLock returns ErrHeld if another client holds or is currently acquiring any of the locks, and ErrNoQuorum if too
// few of a Locker's nodes responded.
//
// Ties between concurrent clients are resolved with additional rounds, as in [redlock.Locker.TryLock], even if their
// sets only partially overlap. For sets created by [Join], this requires all clients to use the same Locker order; see
// the package documentation. For sets created by [Permits], if another client acquires the selected slots first,
// TryLock tries other free slots, unless they are needed for queued waiters.
func (s *Set) TryLock(ctx context.Context, opts ...redlock.LockOption) (*Lock, error) {
	return s.acquire(ctx, opts, true)
}

// Do is like [redlock.Locker.Do], but holds all locks in the set while fn runs. The context passed to fn is cancelled
// if any of them is lost.
func (s *Set) Do(ctx context.Context, fn func(ctx context.Context, lock *Lock) error, opts ...redlock.LockOption) error {
	return s.acquireAndRun(ctx, fn, opts, false)
}

// TryDo is like [Set.Do], but acquires the locks with [Set.TryLock], so fn is called only if all of them are available.
func (s *Set) TryDo(ctx context.Context, fn func(ctx context.Context, lock *Lock) error, opts ...redlock.LockOption) error {
	return s.acquireAndRun(ctx, fn, opts, true)
}

func (s *Set) acquireAndRun(
	ctx context.Context, fn func(context.Context, *Lock) error, opts []redlock.LockOption, try bool,
) error {
	lock, err := s.acquire(ctx, opts, try)
	if err != nil {
		return err
	}
	return held.Run(ctx, lock, lock.handles, func(ctx context.Context) error { return fn(ctx, lock) })
}

// acquire acquires all locks or permits of the set. If try is true, it does not wait for other holders.
func (s *Set) acquire(ctx context.Context, opts []redlock.LockOption, try bool) (*Lock, error) {
	options := settings.ApplyLockOptions(opts)
	var handles []*held.Handle
	var err error
	if s.permitCount != 0 || s.semaphore != nil {
		handles, err = opaque.Pointer(s.semaphore).AcquireSet(ctx, s.permitCount, options, try)
	} else {
		handles, err = acquire.LockSet(ctx, s.acquirerOfName, s.names, options, try)
	}
	if err != nil {
		return nil, err
	}
	return &Lock{newHeldSet(ctx, handles)}, nil
}

// acquirerOf returns the part of a Locker that acquires locks, or nil for a nil Locker.
func acquirerOf(locker *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(locker).Acquirer() }
