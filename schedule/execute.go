package schedule

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// abandonAfter is how long a job may take to return after its timeout.
const abandonAfter = 10 * time.Second

// start runs the job in the background, so that this host can report the runs that it blocks.
func (c *claim) start(ctx context.Context, lock *redlock.Lock) {
	c.isRunning.Store(true)
	c.goroutines.Go(func() {
		err := c.execute(ctx, lock)
		c.isRunning.Store(false)
		// Any other error means that the job has released the lock itself, or that the Locker retries the release.
		if lost := lock.Unlock(context.WithoutCancel(ctx)); errors.Is(lost, redlock.ErrLost) {
			err = errors.Join(err, lost)
		}
		if err != nil {
			c.log(slog.LevelError, "scheduled run failed", err)
		}
	})
}

// execute returns when the job has returned or is abandoned.
func (c *claim) execute(ctx context.Context, lock *redlock.Lock) error {
	work, cancel := context.WithCancelCause(lock.Context())
	defer cancel(nil)
	stopWatching := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	defer stopWatching()
	timedOut := fmt.Errorf("the run exceeded its timeout of %v: %w", c.timeout, context.DeadlineExceeded)
	work, stopTimer := context.WithTimeoutCause(work, c.timeout, timedOut)
	defer stopTimer()
	deadline, _ := work.Deadline()

	result := make(chan error, 1)
	c.goroutines.Go(func() { c.call(work, lock, result) })
	select {
	case err := <-result:
		if context.Cause(work) == timedOut {
			return errors.Join(timedOut, err)
		}
		return err
	case <-time.After(time.Until(deadline.Add(abandonAfter))):
		return errors.Join(timedOut, errors.New("the job ignored its context, and is still running without the lock"))
	}
}

// call sends the job's result even if the job panics or calls runtime.Goexit.
func (c *claim) call(ctx context.Context, lock *redlock.Lock, result chan<- error) {
	err := errors.New("the job called runtime.Goexit")
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("the job panicked: %v\n%s", value, debug.Stack())
		}
		result <- err
	}()
	err = c.job(ctx, Occurrence{Due: c.due, Lock: lock})
}
