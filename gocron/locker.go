// Package redlockgocron has gocron run each job on one of several hosts. There are
// two ways, and a scheduler takes one of them:
//
//	locker, err := redlockgocron.NewLocker(locks, 5*time.Second) // locks is a redlock.Locker
//	…
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
//
// With a [Locker] each run of a job is on the host that is quickest. With an
// [Elector] one host runs all jobs, until it ends.
//
// Give each job a name with gocron.WithName: it is the name of the lock. The default
// is that of a Go function, which two jobs may share, and which changes with the
// code.
//
// # Shutdown
//
// Shut the scheduler down before you call [Elector.Resign] or close the redlock.Locker,
// because both release locks even if jobs are running. By default, the scheduler's Shutdown
// waits only 10 s for its jobs, so set gocron.WithStopTimeout above the duration of your
// longest job. If Shutdown still times out, exit the process and let the locks expire.
package redlockgocron

import (
	"context"
	"fmt"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/redlock/redlock"
)

// Locker is for gocron.WithDistributedLocker and gocron.WithDistributedJobLocker.
// While a job runs its lock renews itself, however long that takes, and other hosts
// skip the job.
//
// gocron does not tell a job that its lock was lost. Where two runs at a time do
// harm, have the job take a lock of its own with redlock.Locker.Do, whose context
// ends then.
type Locker struct {
	locks *redlock.Locker
	hold  time.Duration

	longestQuarantine time.Duration
}

// NewLocker makes a Locker that counts runs of a job which begin within hold of each
// other as one: hosts whose clocks differ begin the same run at different times, and
// a short job is over when the last one begins. So hold must be longer than twice
// what the clocks of the hosts may differ, and shorter than the time between two
// runs: some seconds for a job that is due every minute. The nodes keep it as a
// redlock.MinHold, also if this host goes away, and it may exceed the TTL.
//
// A gocron.DurationJob counts from the start of its own host, so each host runs it
// unless hold is nearly its period: 55 s for a minute. For jobs with different
// periods, give each its own Locker with gocron.WithDistributedJobLocker.
//
// redlock.ErrConfig says that hold is a millisecond or less, or that the settings of
// locks cannot work.
func NewLocker(locks *redlock.Locker, hold time.Duration) (*Locker, error) {
	if hold <= time.Millisecond { // a number without its unit, say
		return nil, fmt.Errorf("%w: hold %v: must be greater than 1ms", redlock.ErrConfig, hold)
	}
	if err := prepare(locks, "gocron"); err != nil {
		return nil, err
	}
	return &Locker{locks: locks, hold: hold, longestQuarantine: defaultLongestQuarantine}, nil
}

// Lock is called by gocron, with the name of a job. The lock has the name of the
// job; beside it there is name/started, for as long as NewLocker was told.
//
// After an error gocron skips the run and calls the job's gocron.AfterLockError.
// redlock.ErrHeld is normal: another host has the run. With redlock.ErrNoQuorum
// perhaps none has; Lock has tried for half of hold, or of the MaxTTL if that is less,
// for each of the two names.
//
// If nodes are in quarantine, as after a restart, Lock waits until they vote, and the
// run begins late. Its hold is then at least 4 s. See [Locker.SetLongestQuarantine].
func (l *Locker) Lock(ctx context.Context, name string) (gocron.Lock, error) {
	// Older versions take these two names in this order. With another order, an old
	// and a new host could get one name each, and both skip the run.
	started, err := l.take(ctx, name+"/started", l.hold)
	if err != nil {
		return nil, err
	}
	defer func() { _ = started.Unlock(context.WithoutCancel(ctx)) }()
	k, err := l.take(ctx, name, 0)
	if err != nil { // the last run is not over, say
		started.SetMinHold(0) // A run that was skipped must not delay the next.
		return nil, err
	}
	return k, nil
}

// take tries to take a name with this MinHold, until it is known who has it or no time is left.
func (l *Locker) take(ctx context.Context, name string, minHold time.Duration) (*redlock.Lock, error) {
	// A host that still asked when hold is over would begin the run once more.
	patience := min(l.hold, l.locks.MaxTTL()) / 2
	return retry(ctx, patience, func() outcome { return attempt(ctx, l.locks, name, minHold, l.longestQuarantine) })
}
