package redlockgocron

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Elector is for gocron.WithDistributedElector. The host that is the first to have a
// job due leads from then on, and its lock renews itself. When it dies, another one
// leads from the first job that is due after a TTL (redlock.WithTTL).
//
// A host that resigns just when a job is due has run it, and one whose clock is
// behind may run it again. A Locker does not.
//
// gocron consults the Elector only before each run. A running job is not cancelled when
// its host resigns or loses the lock, and can then overlap with the next leader's jobs.
type Elector struct {
	locks *redlock.Locker
	name  string

	longestQuarantine time.Duration

	term     atomic.Pointer[redlock.Lock] // the last one; nil before the first
	attempts atomic.Uint64                // how many have begun

	// turn is a mutex that a context can give up on. It is held for one attempt or for Resign,
	// and guards the fields below.
	turn           chan struct{}
	failure        outcome // that of the last attempt that failed
	failedAttempt  uint64  // the number of that attempt
	followsAnother bool    // whether another host led when the nodes last told
}

// NewElector makes an Elector. The name is that of a lock, and the same on all hosts;
// redlock.ErrConfig says that it cannot be one.
func NewElector(locks *redlock.Locker, name string) (*Elector, error) {
	if err := prepare(locks, name); err != nil {
		return nil, err
	}
	// The nodes may have forgotten the leader by the time that the first job is due.
	state, _ := locks.Inspect(context.Background(), name)
	return &Elector{
		locks:             locks,
		name:              strings.Clone(name),
		longestQuarantine: defaultLongestQuarantine,
		turn:              make(chan struct{}, 1),
		followsAnother:    state.Held,
	}, nil
}

// IsLeader is called by gocron when a job is due: nil says that it runs here.
// redlock.ErrHeld says that another host leads, and redlock.ErrNoQuorum, after a second
// of attempts, that perhaps none does. gocron skips the run and drops the error without
// calling gocron.AfterLockError: to hear of it, wrap this method. Jobs that are due together
// share their attempts, so the last is answered as soon as the first.
//
// If nodes are in quarantine, as after a restart, IsLeader waits until they vote, unless
// another host led at the last call, or at NewElector. See [Elector.SetLongestQuarantine].
func (e *Elector) IsLeader(ctx context.Context) error {
	if e.leads() {
		return nil
	}
	_, err := retry(ctx, time.Second, func() outcome { return e.campaign(ctx) })
	return err
}

func (e *Elector) leads() bool { return e.term.Load().Err() == nil }

// campaign makes one attempt to lead. The jobs of a host take turns, or one would be refused
// because another has just won. A job that has waited for its turn adopts the failure of an
// attempt that began meanwhile, so it waits for two attempts at most. An earlier attempt does
// not count, since the leader may have resigned after it.
func (e *Elector) campaign(ctx context.Context) outcome {
	earlier := e.attempts.Load()
	select {
	case e.turn <- struct{}{}:
	case <-ctx.Done():
		return outcome{err: ctx.Err(), final: true}
	}
	defer func() { <-e.turn }()

	if e.leads() {
		return outcome{final: true}
	}
	if e.failedAttempt > earlier {
		return e.failure
	}
	number := e.attempts.Add(1)
	longestQuarantine := e.longestQuarantine
	if e.followsAnother {
		// The leader may not have noticed yet that the nodes have lost its lock, and so has run the job.
		// If it has noticed, it waits out the quarantine itself.
		longestQuarantine = 0
	}
	result := attempt(ctx, e.locks, e.name, 0, longestQuarantine)
	if result.err == nil || errors.Is(result.err, redlock.ErrHeld) {
		e.followsAnother = result.err != nil
	}
	switch {
	case result.err == nil:
		e.term.Store(result.lock)
	case ctx.Err() == nil: // The end of one job's context is no answer for the others.
		e.failure = result
		e.failedAttempt = number
	}
	return result
}

// Resign releases the lock immediately, so that another host can lead. Closing the
// redlock.Locker does the same. Neither waits for running jobs, so call Resign only after
// the scheduler's Shutdown has returned nil. The errors are those of redlock.Lock.Unlock:
// redlock.ErrNotHeld if this host has never led.
func (e *Elector) Resign(ctx context.Context) error {
	e.turn <- struct{}{} // An attempt that is under way may still win.
	defer func() { <-e.turn }()
	return e.term.Load().Unlock(ctx)
}
