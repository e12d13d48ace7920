package redlockgocron

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Elector implements leader election for gocron.WithDistributedElector. The first host on which a job is due becomes
// the leader, and its lock is renewed automatically. If the leader crashes, its lock expires after the TTL, and another
// host takes over the next time a job is due (see [redlock.WithTTL]).
//
// gocron consults the Elector only before each run. A running job is not cancelled when its host resigns or loses the
// lock, so it can overlap with the next leader's jobs.
//
// If the leader resigns immediately after running a job, a host whose clock is behind may run the job again. To prevent
// this kind of duplicate run, use this package's [Locker] instead of an Elector. A Locker also keeps running jobs during
// a deployment, whereas no host starts a job while the leader's scheduler is shutting down.
type Elector struct {
	locks *redlock.Locker
	name  string

	longestQuarantine time.Duration

	term     atomic.Pointer[redlock.Lock] // the most recently acquired lock, or nil
	attempts atomic.Uint64                // the number of attempts started

	// turn is a mutex whose acquisition can be cancelled. It is held during an attempt or Resign, and guards the fields
	// below.
	turn           chan struct{}
	failure        outcome // the result of the last failed attempt
	failedAttempt  uint64  // the number of that attempt
	followsAnother bool    // whether another host was the leader at the last successful check
}

// NewElector creates an Elector. name is the lock name and must be the same on all hosts. NewElector returns
// [redlock.ErrConfig] if it is not a valid lock name.
func NewElector(locks *redlock.Locker, name string) (*Elector, error) {
	if err := checkConfig(locks, name); err != nil {
		return nil, err
	}
	// Check for a leader now, because the nodes may lose their data before the first job is due.
	state, _ := locks.Inspect(context.Background(), name)
	return &Elector{
		locks:             locks,
		name:              strings.Clone(name),
		longestQuarantine: defaultLongestQuarantine,
		turn:              make(chan struct{}, 1),
		followsAnother:    state.Held,
	}, nil
}

// IsLeader is called by gocron when a job is due. It returns nil if this host should run the job, and [redlock.ErrHeld]
// if another host is the leader. If no quorum is available after one second of retries, it returns
// [redlock.ErrNoQuorum], in which case there may be no leader. Jobs that are due at the same time share their lock
// attempts, so the last job receives its result as quickly as the first.
//
// On any error, gocron skips the run and discards the error without calling gocron.AfterLockError. Wrap this method to
// observe errors.
//
// If nodes are quarantined, for example after a restart, IsLeader waits until they can vote again. It does not wait if
// the last successful check, made by IsLeader or NewElector, found that another host was the leader. See
// [Elector.SetLongestQuarantine].
func (e *Elector) IsLeader(ctx context.Context) error {
	if e.leads() {
		return nil
	}
	_, err := retry(ctx, time.Second, func() outcome { return e.campaign(ctx) })
	return err
}

func (e *Elector) leads() bool { return e.term.Load().Err() == nil }

// campaign makes one attempt to become the leader. Attempts on a host are serialized; otherwise one job could get
// ErrHeld because another job has just acquired the lock. A waiting job reuses the failure of any attempt that started
// while it was waiting, so it waits for at most two attempts. It ignores earlier attempts, because the leader may have
// resigned since then.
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
	result := attempt(ctx, e.locks, e.name, longestQuarantine)
	if result.err == nil || errors.Is(result.err, redlock.ErrHeld) {
		e.followsAnother = result.err != nil
	}
	switch {
	case result.err == nil:
		// Resign unlocks only the latest term, and Close would wait for an earlier one that was lost.
		previous := e.term.Swap(result.lock)
		_ = previous.Unlock(ctx) // Before the first term, the nil Lock only returns an error.
	case ctx.Err() == nil: // Other jobs must not reuse a failure caused by this job's context.
		e.failure = result
		e.failedAttempt = number
	}
	return result
}

// Resign releases the lock immediately so that another host can become the leader. It does not wait for running jobs, so
// call it only after the scheduler's Shutdown has returned nil. If the leader closes its [redlock.Locker] without
// resigning, the lock is left to expire, and every host skips the runs that are due until then.
//
// Resign returns the same errors as [redlock.Lock.Unlock], including [redlock.ErrNotHeld] if this host has never been
// the leader.
func (e *Elector) Resign(ctx context.Context) error {
	e.turn <- struct{}{} // An attempt in progress may still acquire the lock.
	defer func() { <-e.turn }()
	return e.term.Load().Unlock(ctx)
}
