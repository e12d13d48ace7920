package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Redlock adapts the library under test to the [Locker] interface.
type Redlock struct {
	*redlock.Locker
	// Heir returns the Locker that resumes a detached lock. If Heir is nil, the same Locker resumes it.
	Heir func() *redlock.Locker
	// Second is another Locker on the same nodes. It is only required for joined multi-locks.
	Second *redlock.Locker
	// Options are passed to every call in addition to the options specified by How.
	Options []redlock.LockOption
}

// Lock acquires an exclusive lock, a shared lock, a semaphore permit or a multi-lock.
func (r Redlock) Lock(ctx context.Context, name string, how How) (Held, error) {
	opts := append([]redlock.LockOption(nil), r.Options...)
	if how.Lease > 0 {
		opts = append(opts, redlock.Lease(how.Lease))
	}
	if how.TTL > 0 {
		opts = append(opts, redlock.TTL(how.TTL))
	}
	if how.MaxHold > 0 {
		opts = append(opts, redlock.MaxHold(how.MaxHold))
	}
	if how.MinHold > 0 {
		opts = append(opts, redlock.MinHold(how.MinHold))
	}
	// Resume accepts only the options up to here.
	resumeOpts := opts
	if how.Fair {
		opts = append(opts, redlock.Fair())
	}
	if how.Wait > 0 {
		opts = append(opts, redlock.Wait(how.Wait))
	}
	if how.FailOnNoQuorum {
		opts = append(opts, redlock.FailOnNoQuorum())
	}
	var lock *redlock.Lock
	var err error
	switch {
	case len(how.With) > 0:
		names := append([]string{name}, how.With...)
		m := multilock.New(r.Locker, names...)
		if how.Joined {
			m = r.join(names)
		}
		all, err := waitOrTry(how, m.Lock, m.TryLock)(ctx, opts...)
		if err != nil {
			return nil, err
		}
		return multiLock{all, names}, nil
	case how.Way == Do:
		return r.lockWithDo(ctx, name, how, opts)
	case how.Mode == history.Shared:
		lock, err = waitOrTry(how, r.RLock, r.TryRLock)(ctx, name, opts...)
	case how.Mode == history.Permit:
		s := r.Semaphore(name, how.Permits)
		lock, err = waitOrTry(how, s.Acquire, s.TryAcquire)(ctx, opts...)
	default:
		lock, err = waitOrTry(how, r.Locker.Lock, r.TryLock)(ctx, name, opts...)
	}
	switch {
	case err != nil:
		// Returning k would wrap a nil pointer in a non-nil interface.
		return nil, err
	case how.Way == Nested, how.Way == Called:
		return r.reenter(ctx, name, how, lock)
	case how.Way == Moved:
		return r.detachAndResume(ctx, name, how, lock, resumeOpts)
	}
	return lock, nil
}

// join returns a multi-lock whose smallest name belongs to the first Locker, and whose other names belong to the
// second. All clients then acquire the locks in the same order, which TryLock needs to break ties.
func (r Redlock) join(names []string) *multilock.Set {
	smallest := slices.Min(names)
	var members []multilock.Member
	for _, name := range names {
		locker := r.Second
		if name == smallest {
			locker = r.Locker
		}
		members = append(members, multilock.On(locker, name))
	}
	return multilock.Join(members...)
}

func waitOrTry[F any](how How, wait, try F) F {
	if how.Try {
		return try
	}
	return wait
}

// multiLock adapts a multi-lock to the Held interface. Its Token method returns the token of the first lock.
type multiLock struct {
	*multilock.Lock
	names []string
}

func (s multiLock) Token() uint64 { return s.Locks()[0].Token() }

// Values returns the values stored on the nodes for a lock or multi-lock acquired with this library.
func Values(lock Held) (values []string) {
	switch lock := unwrap(lock).(type) {
	case multiLock:
		for _, member := range lock.Locks() {
			values = append(values, member.Value())
		}
	case interface{ Value() string }:
		values = append(values, lock.Value())
	}
	return values
}

// Refused reports whether err means that another client held the lock.
func (Redlock) Refused(err error) bool {
	return errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum)
}

// Retry returns a backoff for WithRetry. Unlike the default backoff, it derives its jitter from a seed, so that a
// simulation can be replayed.
func Retry(seed uint64) func(attempt int) time.Duration {
	return func(attempt int) time.Duration {
		pause := min(2*time.Millisecond<<min(attempt, 6), 100*time.Millisecond)
		r := rand.New(rand.NewPCG(seed, uint64(attempt)))
		return pause/2 + time.Duration(r.Int64N(int64(pause)))
	}
}

// Closer is a Locker that can be closed.
type Closer interface {
	Locker
	Close() error
}

// Brief is a Locker that simulates short-lived applications such as cron jobs. It opens a new Locker for each call and
// closes it when the call fails or the lock is released.
type Brief struct{ Open func() (Closer, error) }

// Lock opens a new Locker and uses it to acquire a lock.
func (b Brief) Lock(ctx context.Context, name string, how How) (Held, error) {
	l, err := b.Open()
	if err != nil {
		return nil, err
	}
	if how.opened != nil {
		*how.opened = time.Now()
	}
	lock, err := l.Lock(ctx, name, how)
	if err != nil {
		if how.failed != nil {
			*how.failed = time.Now()
		}
		return nil, errors.Join(err, l.Close())
	}
	return briefLock{lock, l}, nil
}

// Close does nothing, because each Locker is closed when its lock is released.
func (Brief) Close() error { return nil }

// Refused reports whether err means that another client held the lock.
func (Brief) Refused(err error) bool { return Redlock{}.Refused(err) }

// briefLock is a lock that was acquired through Brief. Unlock also closes its Locker.
type briefLock struct {
	Held
	locker Closer
}

func (b briefLock) Unlock(ctx context.Context) error {
	return errors.Join(b.Held.Unlock(ctx), b.locker.Close())
}

// unwrap returns the lock inside a briefLock, so that type assertions see all its methods. It returns any other lock
// unchanged.
func unwrap(lock Held) Held {
	if b, ok := lock.(briefLock); ok {
		return b.Held
	}
	return lock
}
