// Package redlockgocron integrates redlock with gocron, so that a job scheduled on multiple hosts runs on only one of
// them.
//
//	locker, err := redlockgocron.NewLocker(locks, 5*time.Second) // locks is a redlock.Locker
//	…
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
//
// Configure the scheduler with either a [Locker] or an [Elector]. With a Locker, each run executes on whichever host
// acquires the lock first. With an Elector, a single host runs all jobs until it stops.
//
// Name each job with gocron.WithName, because the job name is used as the lock name. The default is the name of the
// job's Go function, which may be shared by multiple jobs and can change when the code is refactored.
//
// A run is skipped if no quorum is available, and gocron does not log this. With a Locker, add a gocron.AfterLockError
// listener and report every error other than [redlock.ErrHeld]. See [NewLocker] for how to prevent duplicate runs.
//
// # Shutdown
//
// Shut down the scheduler before closing the [redlock.Locker]. By default, the scheduler's Shutdown waits only 10 s for
// running jobs, so set gocron.WithStopTimeout to more than the duration of your longest job. If Shutdown still times
// out, exit the process and let the locks expire.
//
// A Locker releases each lock when its job returns. With an Elector, resign once the jobs have returned:
//
//	if err := scheduler.Shutdown(); err != nil {
//		return err // A job may still be running, so the lock must be left to expire.
//	}
//	_ = elector.Resign(context.Background()) // This fails on a host that is not the leader.
package redlockgocron

import (
	"context"
	"fmt"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/redlock/redlock"
)

// Locker implements per-job locking for gocron.WithDistributedLocker and gocron.WithDistributedJobLocker. A job's lock
// is renewed automatically for as long as the job runs, and other hosts skip the job during that time. A job that hangs
// therefore never runs again, unless you call [Locker.SetMaxHold].
//
// gocron does not notify a job when its lock is lost. If concurrent runs would be harmful, acquire a separate lock
// inside the job with [redlock.Locker.Do], which cancels its context when the lock is lost.
type Locker struct {
	locks *redlock.Locker
	hold  time.Duration

	maxHold           time.Duration
	longestQuarantine time.Duration
}

// NewLocker creates a Locker. hold is the deduplication window: runs of a job that start within hold of each other are
// treated as the same run. The window is needed because clock skew causes hosts to start a run at different times, and
// a short job may finish before the last host starts it.
//
// hold must be more than twice the maximum clock skew between hosts, and less than the interval between runs. A few
// seconds is suitable for a job that runs every minute. The nodes enforce the window as a [redlock.MinHold], so it
// applies even if this host goes down, and it may exceed the TTL.
//
// With gocron.LimitModeWait, a host requests a job's lock only when the job leaves the scheduler's queue. hold must
// then also cover the longest time that a job spends queued. Otherwise, a busy host repeats a run that another host has
// finished.
//
// A gocron.DurationJob is scheduled relative to each host's start time, so every host runs it unless hold is close to
// the job's interval, for example 55 s for a one-minute interval. If jobs have different intervals, configure a
// separate Locker for each with gocron.WithDistributedJobLocker.
//
// NewLocker returns [redlock.ErrConfig] if hold is one millisecond or less, or if the underlying redlock.Locker is
// misconfigured.
func NewLocker(locks *redlock.Locker, hold time.Duration) (*Locker, error) {
	if hold <= time.Millisecond { // The caller probably omitted the unit.
		return nil, fmt.Errorf("%w: hold %v: must be greater than 1ms", redlock.ErrConfig, hold)
	}
	if err := checkConfig(locks, "gocron"); err != nil {
		return nil, err
	}
	return &Locker{locks: locks, hold: hold, longestQuarantine: defaultLongestQuarantine}, nil
}

// SetMaxHold stops renewing a job's lock once the job has run for d, as [redlock.MaxHold] does. The lock expires at most
// one TTL later, so that another host can run a job that hangs at its next scheduled time. gocron does not stop the
// earlier run, so d must exceed the longest healthy run.
//
// By default, or if d is zero or negative, there is no limit. Call SetMaxHold before starting the scheduler.
func (l *Locker) SetMaxHold(d time.Duration) { l.maxHold = d }

// Lock is called by gocron with the name of a job. It acquires two locks: "<name>", which is held while the job runs,
// and "<name>/started", which remains reserved for the deduplication window (see [NewLocker]).
//
// On any error, gocron skips the run and calls the job's gocron.AfterLockError listener. [redlock.ErrHeld] is expected
// and indicates that another host has claimed the run. [redlock.ErrNoQuorum] indicates that the job may not have run on
// any host. Before returning ErrNoQuorum, Lock retries each of the two locks for half of the deduplication window or
// half of the MaxTTL, whichever is shorter.
//
// If nodes are quarantined, for example after a restart, Lock waits until they can vote again, which delays the run.
// The deduplication window for a delayed run is at least 4 s. See [Locker.SetLongestQuarantine].
func (l *Locker) Lock(ctx context.Context, name string) (gocron.Lock, error) {
	// All hosts must acquire these two locks in this order. With a different order, an old and a new host could acquire
	// one lock each, and both would skip the run.
	started, err := l.acquire(ctx, name+"/started", redlock.MinHold(l.hold))
	if err != nil {
		return nil, err
	}
	defer func() { _ = started.Unlock(context.WithoutCancel(ctx)) }()
	var options []redlock.LockOption
	if l.maxHold > 0 {
		options = append(options, redlock.MaxHold(l.maxHold))
	}
	lock, err := l.acquire(ctx, name, options...)
	if err != nil { // For example, the previous run is still in progress.
		started.SetMinHold(0) // A run that was skipped must not delay the next.
		return nil, err
	}
	return lock, nil
}

// acquire tries to acquire a lock, retrying until the outcome is final or the time limit is reached.
func (l *Locker) acquire(ctx context.Context, name string, options ...redlock.LockOption) (*redlock.Lock, error) {
	// A host that was still retrying after the hold had expired would repeat the run.
	timeLimit := min(l.hold, l.locks.MaxTTL()) / 2
	return retry(ctx, timeLimit, func() outcome { return attempt(ctx, l.locks, name, l.longestQuarantine, options...) })
}
