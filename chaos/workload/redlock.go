package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Redlock is the lock under test.
type Redlock struct {
	*redlock.Locker
	// Heir is who takes over what is detached; nil for the Locker itself.
	Heir func() *redlock.Locker
	// Options are given to every call, beside those that How asks for.
	Options []redlock.LockOption
}

// Lock takes a lock, a share of one, a permit or a set.
func (r Redlock) Lock(ctx context.Context, name string, how How) (Held, error) {
	opts := append([]redlock.LockOption(nil), r.Options...)
	if how.Lease > 0 {
		opts = append(opts, redlock.Lease(how.Lease))
	}
	if how.MaxHold > 0 {
		opts = append(opts, redlock.MaxHold(how.MaxHold))
	}
	lives := opts // those that Resume takes too
	if how.Fair {
		opts = append(opts, redlock.Fair())
	}
	switch {
	case len(how.With) > 0:
		return r.set(ctx, append([]string{name}, how.With...), how, opts)
	case how.Way == Do:
		return r.do(ctx, name, how, opts)
	}
	k, err := r.taker(how)(ctx, name, opts...)
	switch {
	case err != nil:
		return nil, err // and no *redlock.Lock in an interface
	case how.Way == Nested, how.Way == Called:
		return r.nest(ctx, name, how, k)
	case how.Way == Moved:
		return r.move(ctx, name, how, k, lives)
	}
	return k, nil
}

// taker is what takes a lock that is not one of a set.
func (r Redlock) taker(how How) func(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lock, error) {
	switch {
	case how.Mode == history.Shared && how.Try:
		return r.TryRLock
	case how.Mode == history.Shared:
		return r.RLock
	case how.Mode == history.Permit:
		return func(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lock, error) {
			s := r.Semaphore(name, how.Permits)
			if how.Try {
				return s.TryAcquire(ctx, opts...)
			}
			return s.Acquire(ctx, opts...)
		}
	case how.Try:
		return r.TryLock
	}
	return r.Locker.Lock
}

func (r Redlock) set(ctx context.Context, names []string, how How, opts []redlock.LockOption) (Held, error) {
	m := multilock.New(r.Locker, names...)
	lock := m.Lock
	if how.Try {
		lock = m.TryLock
	}
	k, err := lock(ctx, opts...)
	if err != nil {
		return nil, err
	}
	return set{k, names}, nil
}

// set is a Held of several names, which have one token.
type set struct {
	*multilock.Lock
	names []string
}

func (s set) Token() uint64   { return s.Locks()[0].Token() }
func (s set) Names() []string { return s.names }

// Refused says whether the name was held by another.
func (Redlock) Refused(err error) bool {
	return errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum)
}

// Retry is a backoff for WithRetry whose jitter comes from a seed, so that a
// simulation can be replayed: the default's does not.
func Retry(seed uint64) func(attempt int) time.Duration {
	return func(attempt int) time.Duration {
		pause := min(2*time.Millisecond<<min(attempt, 6), 100*time.Millisecond)
		r := rand.New(rand.NewPCG(seed, uint64(attempt)))
		return pause/2 + time.Duration(r.Int64N(int64(pause)))
	}
}

// Notable says whether a history has to tell of it: what the clients did is in
// it already.
func Notable(e redlock.Event) bool {
	switch e.Kind {
	case redlock.LockLost, redlock.LockForgotten, redlock.TokenWrittenBack,
		redlock.NodeDown, redlock.NodeUp, redlock.NodeQuarantined, redlock.NodeSettled:
		return true
	}
	return false
}
