package schedule

// This file decides which host starts a run. A host acquires the job's lock, records the due time, and starts the job.
// The lock comes first so that the record is uncontended, and so reaches every healthy node. The other hosts poll until
// they see the record, because the host with the lock may crash or shut down before it has written one.

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// metaPrefix distinguishes this package's runs from other clients of the job's lock.
const metaPrefix = "scheduled run due "

const (
	skipped      = "scheduled run skipped"
	mayBeSkipped = "scheduled run may have been skipped"
)

var (
	errBusy = errors.New("the previous run is still busy")
	errLate = errors.New("this host did not get to the run within its start window")
)

// claim is one host's effort to start the run for one due time.
type claim struct {
	*runner
	record         record
	due, windowEnd time.Time
	// mayBeTaken is true if another host has had the chance to start the run. After an outage, a missing record then
	// proves nothing, because the nodes may have lost it.
	mayBeTaken bool
}

func (r *runner) newClaim(due time.Time) *claim {
	interval := r.next(due).Sub(due).Abs() // The last run of a schedule gets the longest possible interval.
	windowEnd := due.Add(min(max(interval/2, time.Minute), time.Hour))
	return &claim{runner: r, record: newRecord(r, due, windowEnd), due: due, windowEnd: windowEnd}
}

// resolve returns when the run has been started, left to another host or logged. It returns only fatal errors.
func (c *claim) resolve(ctx context.Context) error {
	cause := errLate
	for !c.isLate() {
		cause = c.attempt(ctx)
		if cause == nil || isFatal(cause) {
			return cause
		}
		if c.mayBeTaken && errors.Is(cause, redlock.ErrNoQuorum) {
			break
		}
		// The pause keeps the nodes free for the hosts that are starting their jobs. It ends within another client's hold.
		pause := min(c.minHold/3, time.Second)
		pause += rand.N(pause/4 + 1)
		if !c.sleepUntil(ctx, c.now().Add(pause)) {
			cause = errors.Join(errors.New("this host is shutting down"), cause)
			break
		}
		if c.record.isWrittenByAnother(ctx) {
			return nil
		}
		if errors.Is(cause, redlock.ErrHeld) && c.isHeldByOtherClient(ctx) {
			c.logOnOneHost(ctx, slog.LevelInfo, "scheduled run left to another client", cause)
			return nil
		}
	}
	c.giveUp(ctx, cause)
	return nil
}

func (c *claim) isLate() bool { return c.now().After(c.windowEnd) }

// attempt returns nil if the run is decided, and otherwise the reason to try again.
func (c *claim) attempt(ctx context.Context) error {
	if c.isRunning.Load() {
		// Only the running host skips a run. To the others, a busy host looks the same as one that has just crashed.
		return c.skipIfOverrun(ctx)
	}
	hostname, _ := os.Hostname() // The name is only for operators.
	lock, err := c.locker.TryLock(ctx, c.name, redlock.Meta(metaPrefix+c.due.Format(time.RFC3339)+" on "+hostname))
	if err != nil {
		// While nodes are failing, ErrHeld can also come from a competing request that gets no quorum either.
		if errors.Is(err, redlock.ErrHeld) && !hasNodeError(err) && !c.record.isAttempted {
			c.mayBeTaken = true
		}
		return err
	}
	c.mayBeTaken = false
	mayStart, err := c.reserve(ctx, lock)
	if !mayStart {
		_ = lock.Unlock(context.WithoutCancel(ctx)) // The Locker retries a failed release.
		return err
	}
	lock.SetMinHold(c.minHold)
	c.start(ctx, lock)
	return nil
}

// reserve records the due time. It returns false without an error if another host has recorded it.
func (c *claim) reserve(ctx context.Context, lock *redlock.Lock) (mayStart bool, err error) {
	if c.record.isWrittenByAnother(ctx) {
		return false, nil
	}
	if err := c.record.write(ctx); err != nil {
		return false, err
	}
	if c.isLate() { // The host may have been suspended until an earlier record had expired.
		return false, errLate
	}
	err = lock.Reason()
	return err == nil, err
}

func (c *claim) skipIfOverrun(ctx context.Context) error {
	if c.now().Before(c.overrunsAt) {
		return errBusy // The previous run was delayed beyond this due time, and gets until the next one.
	}
	if err := c.record.write(ctx); err != nil {
		return err
	}
	c.log(slog.LevelWarn, skipped, errBusy)
	return nil
}

// isHeldByOtherClient reports whether a client that writes no records has the job's lock, or has just released it.
func (c *claim) isHeldByOtherClient(ctx context.Context) bool {
	state, _ := c.locker.Inspect(ctx, c.name)
	holder := state.Value
	if i := slices.IndexFunc(state.Nodes, isHold); i >= 0 && !state.Held {
		holder = state.Nodes[i].Value // A hold on a bare majority is not Held while one of its nodes is down.
	}
	isApplicationData := state.Left < 0
	return holder != "" && !isApplicationData && !strings.Contains(holder, metaPrefix)
}

func (c *claim) giveUp(ctx context.Context, cause error) {
	switch {
	case c.record.isWrittenByAnother(context.WithoutCancel(ctx)):
	case errors.Is(cause, redlock.ErrHeld) && ctx.Err() == nil && !c.record.isAttempted:
		c.logOnOneHost(ctx, slog.LevelWarn, skipped, cause)
	default: // The run is not recorded, because another host may still be able to start it.
		c.log(slog.LevelWarn, mayBeSkipped, cause)
	}
}

// logOnOneHost records a run that no host is to start, and logs the message unless another host was first.
func (c *claim) logOnOneHost(ctx context.Context, level slog.Level, message string, cause error) {
	if err := c.record.write(ctx); !errors.Is(err, redlock.ErrHeld) {
		c.log(level, message, cause)
	}
}

func (c *claim) log(level slog.Level, message string, cause error) {
	c.logger.Log(context.Background(), level, message, "job", c.name, "due", c.due, "cause", cause)
}
