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
	if how.TTL > 0 {
		opts = append(opts, redlock.TTL(how.TTL))
	}
	if how.MaxHold > 0 {
		opts = append(opts, redlock.MaxHold(how.MaxHold))
	}
	if how.MinHold > 0 {
		opts = append(opts, redlock.MinHold(how.MinHold))
	}
	lives := opts // those that Resume takes too
	if how.Fair {
		opts = append(opts, redlock.Fair())
	}
	if how.Wait > 0 {
		opts = append(opts, redlock.Wait(how.Wait))
	}
	var k *redlock.Lock
	var err error
	switch {
	case len(how.With) > 0:
		names := append([]string{name}, how.With...)
		m := multilock.New(r.Locker, names...)
		all, err := either(how, m.Lock, m.TryLock)(ctx, opts...)
		if err != nil {
			return nil, err
		}
		return set{all, names}, nil
	case how.Way == Do:
		return r.do(ctx, name, how, opts)
	case how.Mode == history.Shared:
		k, err = either(how, r.RLock, r.TryRLock)(ctx, name, opts...)
	case how.Mode == history.Permit:
		s := r.Semaphore(name, how.Permits)
		k, err = either(how, s.Acquire, s.TryAcquire)(ctx, opts...)
	default:
		k, err = either(how, r.Locker.Lock, r.TryLock)(ctx, name, opts...)
	}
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

func either[F any](how How, wait, try F) F {
	if how.Try {
		return try
	}
	return wait
}

// set is a Held of several names, which have one token.
type set struct {
	*multilock.Lock
	names []string
}

func (s set) Token() uint64 { return s.Locks()[0].Token() }

// Values returns the values that a lock or a set of this library has on the nodes.
func Values(k Held) (values []string) {
	switch k := unwrap(k).(type) {
	case set:
		for _, member := range k.Locks() {
			values = append(values, member.Value())
		}
	case interface{ Value() string }:
		values = append(values, k.Value())
	}
	return values
}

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

// Closer is a Locker that can be closed.
type Closer interface {
	Locker
	Close() error
}

// Brief is a Locker of clients that live for one lock, as from cron: each is made for
// it, and closed when it has let go of it, or has not got it.
type Brief struct{ Open func() (Closer, error) }

// Lock makes a client, and takes a lock with it.
func (b Brief) Lock(ctx context.Context, name string, how How) (Held, error) {
	l, err := b.Open()
	if err != nil {
		return nil, err
	}
	k, err := l.Lock(ctx, name, how)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return guest{k, l}, nil
}

func (Brief) Close() error           { return nil } // each client is closed when it has let go
func (Brief) Refused(err error) bool { return Redlock{}.Refused(err) }

// guest is a lock that its client does not outlive.
type guest struct {
	Held
	of Closer
}

func (g guest) Unlock(ctx context.Context) error {
	return errors.Join(g.Held.Unlock(ctx), g.of.Close())
}

// unwrap is the lock with all that it can do.
func unwrap(k Held) Held {
	if g, ok := k.(guest); ok {
		return g.Held
	}
	return k
}
