package multilock

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/several"
	"github.com/quorumlock/redlock/redlock"
)

// Member is a name of one Locker.
type Member struct {
	locker *redlock.Locker
	name   string
}

// On makes a Member for Join.
func On(locker *redlock.Locker, name string) Member { return Member{locker, name} }

// Set is a group of names, or of permits, that are locked together. It can be locked
// again and again. Goroutines that lock the same names exclude each other.
type Set struct {
	names     []string
	lockers   []*redlock.Locker  // of each name
	semaphore *redlock.Semaphore // nil for names
	n         int
}

// New makes a Set from names of one Locker. Lock and TryLock return ErrConfig if the
// names are wrong: none at all, an empty one, one that is listed twice, or more than 100.
func New(locker *redlock.Locker, names ...string) *Set {
	return &Set{names: slices.Clone(names), lockers: slices.Repeat([]*redlock.Locker{locker}, len(names))}
}

// Join makes a Set from names of several Lockers. The same name may be listed with
// several Lockers, if these have different nodes. If they have the same nodes, it is one
// lock, which cannot be taken twice: Lock and TryLock then return ErrConfig. They do not
// notice it for Lockers from [redlock.NewNodes], and before the Lockers have reached
// their nodes.
func Join(members ...Member) *Set {
	s := &Set{}
	for _, m := range members {
		s.names, s.lockers = append(s.names, m.name), append(s.lockers, m.locker)
	}
	return s
}

// Permits makes a Set of n permits of a semaphore. It takes all of them or none, and
// holds none while it waits. It has its turn among those who want single permits. n is at most 100.
func Permits(semaphore *redlock.Semaphore, n int) *Set { return &Set{semaphore: semaphore, n: n} }

// Lock takes all names of the set, and waits for them if necessary. The options apply to
// each name, but Wait and ctx limit the whole call. Reentrant and Fair are refused with
// ErrConfig.
//
// After an error nothing is held. The errors are those of [redlock.Locker.Lock], for the
// name that could not be taken. ErrHeld comes at once if ctx descends from a lock on one
// of the names, or from so many permits that too few are left. ErrConfig lists everything
// that is wrong with the names and options.
func (s *Set) Lock(ctx context.Context, opts ...redlock.LockOption) (*Lock, error) {
	return s.take(ctx, opts, false)
}

// TryLock takes all names of the set if they are free. It makes one round for each
// Locker, one after the other. ErrHeld: another client has one of the names, or is
// acquiring it at this moment. ErrNoQuorum: too few nodes of a Locker answered. The
// option Wait does not apply.
func (s *Set) TryLock(ctx context.Context, opts ...redlock.LockOption) (*Lock, error) {
	return s.take(ctx, opts, true)
}

// Do is [redlock.Locker.Do] for a set: it holds all names while fn runs. The ctx of fn ends when
// one of them is lost.
func (s *Set) Do(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...redlock.LockOption) error {
	return s.do(ctx, fn, opts, false)
}

// TryDo is Do with TryLock: fn does not run unless all names are free.
func (s *Set) TryDo(ctx context.Context, fn func(ctx context.Context, k *Lock) error, opts ...redlock.LockOption) error {
	return s.do(ctx, fn, opts, true)
}

func (s *Set) do(ctx context.Context, fn func(context.Context, *Lock) error, opts []redlock.LockOption, try bool) error {
	k, err := s.take(ctx, opts, try)
	if err != nil {
		return err
	}
	return core.Run(ctx, k, k.locks, func(ctx context.Context) error { return fn(ctx, k) })
}

func (s *Set) take(ctx context.Context, opts []redlock.LockOption, try bool) (k *Lock, err error) {
	var locks []*redlock.Lock
	if s.n != 0 || s.semaphore != nil {
		locks, err = core.Acquire(ctx, s.semaphore, s.n, opts, try)
	} else {
		locks, err = core.Lock(ctx, s.lockers, s.names, opts, try)
	}
	if err != nil {
		return nil, err
	}
	return &Lock{&held{locks: locks, fate: tie(ctx, locks)}}, nil
}

// core is what redlock does for this package beyond its public API.
var core = several.Core.(interface {
	// Lock takes all names or none, each of its Locker. With try it does not wait.
	Lock(ctx context.Context, lockers []*redlock.Locker, names []string, opts []redlock.LockOption, try bool) ([]*redlock.Lock, error)
	// Acquire does the same for n permits.
	Acquire(ctx context.Context, s *redlock.Semaphore, n int, opts []redlock.LockOption, try bool) ([]*redlock.Lock, error)
	// Unlock starts all releases before it waits for one.
	Unlock(context.Context, []*redlock.Lock) []error
	// Run runs fn under a set, and releases it. The Locker of its first lock logs what is left to say.
	Run(ctx context.Context, set several.Held, locks []*redlock.Lock, fn func(context.Context) error) error
	// FirstOver is the index of the first lock whose Err is not nil, or -1. It reads a clock once.
	FirstOver([]*redlock.Lock) int
	// Value is the Value of a ctx that carries these locks, as the Context of each does.
	Value(ctx context.Context, key any, locks []*redlock.Lock) any
	// Keep lets a lock outlive its handle, as Done of its Context does.
	Keep(*redlock.Lock)
	// Detail adds reasons to an error of redlock.
	Detail(kind error, reasons ...error) error
	Member(*redlock.Lock) several.Member
})
