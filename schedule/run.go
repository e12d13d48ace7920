package schedule

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Job performs one run. It must return when ctx is cancelled, which happens on shutdown, after the timeout (see
// [WithTimeout]), and if the lock is lost.
type Job func(ctx context.Context, run Occurrence) error

// Occurrence describes one run of a job.
type Occurrence struct {
	// Due is the time for which the run was scheduled, in UTC. It is the same on every host, even if the run starts late.
	Due time.Time
	// Lock is the job's lock, for use with package fence. It is released when the job returns.
	Lock *redlock.Lock
}

const (
	// maxNameLength ensures that the names of the records are valid too.
	maxNameLength = 1024
	// maxLookBack is how long before its start a host looks for a due time. It must not exceed the default quarantine, so
	// that the host notices if the nodes have lost their data since that time.
	maxLookBack = 10 * time.Second
	// maxSleep limits how late a run starts after a clock step or a suspension of the machine, which timers ignore.
	maxSleep = 10 * time.Second
)

var errAbsent = errors.New("this host was suspended, or its clock was set forward")

// runner is the state of one call to Run.
type runner struct {
	locker   *redlock.Locker
	name     string
	schedule Schedule
	job      Job
	timeout  time.Duration
	logger   *slog.Logger
	now      func() time.Time
	// minHold keeps out clients that do not read records. They use a hold of the same length to keep this host out.
	minHold time.Duration

	goroutines sync.WaitGroup
	// isRunning is true from the start of a run until its job returns or is abandoned.
	isRunning atomic.Bool
	// overrunsAt is when this host's latest run has taken half of its interval. From then on, it causes runs to be skipped.
	overrunsAt time.Time
}

// Run runs job on one host at each due time of the schedule, until ctx is cancelled. It then cancels a running job, and
// returns nil once the job has returned. Close the Locker afterwards. Run also returns nil after the last run of a
// schedule that ends.
//
// An error or panic in the job is logged, and does not stop Run. Neither does an outage. Run returns only these errors:
//
//   - [redlock.ErrConfig] if an argument is invalid, or if the ACL denies the keys that start with the job's key and a
//     slash. The name is a lock name of up to 1,024 bytes.
//   - [redlock.ErrClosed] if the Locker is closed when a run is due.
func Run(ctx context.Context, locker *redlock.Locker, name string, schedule Schedule, job Job, opts ...Option) error {
	r := &runner{
		locker: locker, name: name, schedule: schedule, job: job,
		timeout: time.Hour, logger: slog.Default(), now: time.Now,
	}
	for _, option := range opts {
		option(r)
	}
	started := r.now()
	if err := r.checkArguments(started); err != nil {
		return fmt.Errorf("%w: job %.100q: %w", redlock.ErrConfig, name, err)
	}
	if err := checkName(locker, name); isFatal(err) {
		return err
	}
	// Without this check, a host that may not write records would take the lock from hosts that can run the job.
	if err := r.newClaim(started.UTC()).record.checkPermission(ctx); err != nil {
		return err
	}
	r.minHold = min(shortestInterval(schedule, started)/3, time.Minute)
	defer r.goroutines.Wait()
	return r.loop(ctx, started)
}

func (r *runner) checkArguments(now time.Time) error {
	switch {
	case r.locker == nil || r.schedule == nil || r.job == nil || r.logger == nil:
		return errors.New("the Locker, schedule, job and logger must not be nil")
	case len(r.name) > maxNameLength:
		return fmt.Errorf("the name is longer than %d bytes", maxNameLength)
	case r.timeout <= time.Millisecond:
		return fmt.Errorf("the timeout %v must be greater than 1ms", r.timeout)
	}
	return checkSchedule(r.schedule, now)
}

// isFatal reports whether no later run can succeed. An outage also matches ErrConfig if one node is misconfigured.
func isFatal(err error) bool {
	isInvalid := errors.Is(err, redlock.ErrConfig) && !hasNodeError(err)
	return isInvalid || errors.Is(err, redlock.ErrClosed)
}

func hasNodeError(err error) bool { return errors.As(err, new(*redlock.NodeError)) }

// loop handles the due times in order, so that runs which a quarantine has delayed start one after another.
func (r *runner) loop(ctx context.Context, started time.Time) error {
	// A client without records may have started an earlier run, and its hold could end before this host sees it.
	lookBack := min(r.minHold/2, maxLookBack)
	due := next(r.schedule, started.Add(-lookBack))
	for !due.IsZero() && r.sleepUntil(ctx, due.Add(-r.headStart())) {
		c := r.newClaim(due)
		c.mayBeTaken = !due.After(started)
		if overdue := r.now().Sub(c.record.end); overdue > 0 {
			until := due.Add(overdue) // The records have expired for all due times up to this one.
			r.logger.Warn(mayBeSkipped, "job", r.name, "due", due, "until", until, "cause", errAbsent)
			due = next(r.schedule, until)
			continue
		}
		if err := c.resolve(ctx); err != nil {
			return err
		}
		due = next(r.schedule, due)
	}
	return nil
}

// pollInterval must be much shorter than minHold, or this host could miss a run by a client that writes no records.
func (r *runner) pollInterval() time.Duration { return min(r.minHold/3, time.Second) }

// headStart returns how long before a due time this host asks to go first. It is random to spread the requests.
func (r *runner) headStart() time.Duration { return r.pollInterval() + rand.N(2*r.pollInterval()+1) }

// sleepUntil waits until the wall clock shows t. It returns false if ctx is cancelled.
func (r *runner) sleepUntil(ctx context.Context, t time.Time) bool {
	for ctx.Err() == nil {
		remaining := t.Sub(r.now())
		if remaining <= 0 {
			return true
		}
		select {
		case <-time.After(min(remaining, maxSleep)):
		case <-ctx.Done():
		}
	}
	return false
}
