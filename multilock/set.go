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

// Member is a name of one Locker.
type Member struct {
	locker *redlock.Locker
	name   string
}

// On makes a Member for Join.
func On(locker *redlock.Locker, name string) Member {
	return Member{locker: locker, name: strings.Clone(name)}
}

// Set is a list of names, or of permits, that are locked together. It can be locked
// again and again. Goroutines that lock the same names exclude each other.
type Set struct {
	names []string

	// acquirerOfName[i] is the part of a Locker that acquires names[i].
	acquirerOfName []*acquire.Acquirer

	// semaphore and permits are set for a set of permits, which has no names.
	semaphore   *redlock.Semaphore
	permitCount int
}

// New makes a Set from names of one Locker. Lock and TryLock return ErrConfig if the
// names are wrong: none at all, an empty one, one that is listed twice, or more than 100.
func New(locker *redlock.Locker, names ...string) *Set {
	acquirerOfName := slices.Repeat([]*acquire.Acquirer{acquirerOf(locker)}, len(names))
	copies := make([]string, len(names))
	for i, name := range names {
		copies[i] = strings.Clone(name)
	}
	return &Set{names: copies, acquirerOfName: acquirerOfName}
}

// Join makes a Set from names of several Lockers. The same name may be listed with
// several Lockers, if these have different nodes. If they have the same nodes, it is one
// lock, which cannot be taken twice: Lock and TryLock then return ErrConfig. They do not
// notice it for Lockers from [redlock.NewNodes], and before the Lockers have reached
// their nodes.
func Join(members ...Member) *Set {
	s := &Set{}
	for _, m := range members {
		s.names = append(s.names, m.name)
		s.acquirerOfName = append(s.acquirerOfName, acquirerOf(m.locker))
	}
	return s
}

// Permits makes a Set of n permits of a semaphore. It takes all of them or none, and
// holds none while it waits. It has its turn among those who want single permits. n is at most 100.
func Permits(semaphore *redlock.Semaphore, n int) *Set {
	return &Set{semaphore: semaphore, permitCount: n}
}

// Lock takes all names of the set, and waits for them if necessary. The options apply to
// each name, but Wait and ctx limit the whole call. Reentrant is refused with ErrConfig,
// and so is Fair if the names belong to several Lockers.
//
// After an error nothing is held. The errors are those of [redlock.Locker.Lock], for the
// name that could not be taken. ErrConfig lists everything that is wrong with the names and options.
//
// ErrHeld comes at once if ctx descends from a lock on one of the names, or from so many permits
// that too few are left. A goroutine that should wait for its turn needs a ctx that does not come
// from them: see [redlock.Locker.Lock].
//
// A [Lock] that is no longer referenced ends. Keep it with defer k.Unlock(ctx), or use [Set.Do].
func (s *Set) Lock(ctx context.Context, opts ...redlock.LockOption) (*Lock, error) {
	return s.acquire(ctx, opts, false)
}

// TryLock takes all names of the set if they are free. It makes one round for each
// Locker, one after the other. ErrHeld: another client has one of the names, or is
// acquiring it at this moment. ErrNoQuorum: too few nodes of a Locker answered. The
// option Wait only limits how long each round waits for silent nodes.
//
// Clients that try at the same moment break a tie with further rounds, as in
// [redlock.Locker.TryLock], also if their sets only overlap. For a [Join], they must have the
// same order of Lockers; see the package comment. A try for [Permits] that loses its slots to
// another client tries other free slots, unless waiters need them.
//
// A [Lock] that is no longer referenced ends. Keep it with defer k.Unlock(ctx), or use [Set.TryDo].
func (s *Set) TryLock(ctx context.Context, opts ...redlock.LockOption) (*Lock, error) {
	return s.acquire(ctx, opts, true)
}

// Do is [redlock.Locker.Do] for a set: it holds all names while fn runs. The ctx of fn ends when
// one of them is lost.
func (s *Set) Do(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...redlock.LockOption) error {
	return s.acquireAndRun(ctx, fn, opts, false)
}

// TryDo is Do with TryLock: fn does not run unless all names are free.
func (s *Set) TryDo(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...redlock.LockOption) error {
	return s.acquireAndRun(ctx, fn, opts, true)
}

func (s *Set) acquireAndRun(
	ctx context.Context, fn func(context.Context, *Lock) error, opts []redlock.LockOption, try bool,
) error {
	k, err := s.acquire(ctx, opts, try)
	if err != nil {
		return err
	}
	return held.Run(ctx, k, k.handles, func(ctx context.Context) error { return fn(ctx, k) })
}

// acquire takes all names or permits of the set. With try it does not wait.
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

// acquirerOf returns the part of a Locker that takes locks, or nil for a nil Locker.
func acquirerOf(locker *redlock.Locker) *acquire.Acquirer { return opaque.Pointer(locker).Acquirer() }
