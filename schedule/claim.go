package schedule

// This file decides which host starts a run. Shortly before the due time, the hosts compete for the job's lock. At the
// due time, the winner records it and starts the job. The record is therefore uncontended and reaches every healthy
// node, and the losers' requests do not delay the start. The losers poll until they see the record, because the winner
// may crash or shut down before it has written one.

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// metaPrefix distinguishes this package's runs from other clients of the job's lock.
const metaPrefix = "scheduled run due "

// recoveryTime is how long after a quarantine a waiting host needs to record its run.
const recoveryTime = 5 * time.Second

const mayBeSkipped = "scheduled run may have been skipped"

var (
	errBusy     = errors.New("the previous run is still busy")
	errShutdown = errors.New("this host shut down while it was waiting to start the run")
	errLate     = errors.New("this host did not get to the run within its start window")
)

// claim is one host's effort to start the run for one due time.
type claim struct {
	*runner
	record         *record
	due, windowEnd time.Time
	// interval is the time until the next due time.
	interval time.Duration
	// mayBeTaken is true if another host has had the chance to start the run. A missing record then proves nothing after
	// a quarantine, because the nodes may have lost it.
	mayBeTaken bool
}

func (r *runner) newClaim(due time.Time) *claim {
	c := &claim{runner: r, due: due, interval: intervalAfter(r.schedule, due)}
	c.windowEnd = due.Add(min(max(c.interval/2, time.Minute), time.Hour))
	c.record = c.newRecord("due")
	return c
}

// resolve returns when the run has been started, left to another host or logged. It returns only fatal errors.
func (c *claim) resolve(ctx context.Context) error {
	cause := errLate
	for !c.isLate() {
		cause = c.attempt(ctx)
		if cause == nil || isFatal(cause) {
			return cause
		}
		if c.mayBeTaken && errors.Is(cause, redlock.ErrNoQuorum) && errors.Is(cause, node.ErrQuarantine) {
			// This host must not start the run, but another host may still do so after the quarantine.
			c.pause(ctx, c.locker.MaxTTL()+recoveryTime)
			break
		}
		if !c.pause(ctx, c.pollInterval()+rand.N(c.pollInterval()/4+1)) {
			cause = errShutdown
			break
		}
		if isTaken := c.record.read(ctx); isTaken {
			return nil
		}
		if errors.Is(cause, redlock.ErrHeld) && c.isHeldByOtherClient(ctx) {
			if c.record.isFirstToWrite(ctx) {
				c.log(slog.LevelInfo, "scheduled run left to another client", cause)
			}
			return nil
		}
	}
	c.giveUp(context.WithoutCancel(ctx), cause)
	return nil
}

// pause waits for d, counted from the due time if that is still ahead. It returns false if ctx is cancelled.
func (c *claim) pause(ctx context.Context, d time.Duration) bool {
	return c.sleepUntil(ctx, c.due) && c.sleepUntil(ctx, c.now().Add(d))
}

func (c *claim) isLate() bool { return c.now().After(c.windowEnd) }

// attempt returns the reason to try again, or nil if some host has started or skipped the run.
func (c *claim) attempt(ctx context.Context) error {
	if c.isRunning.Load() && !c.sleepUntil(ctx, c.due) {
		return errShutdown
	}
	if c.isRunning.Load() {
		// Only the running host skips a run. To the others, a busy host looks the same as one that has just crashed.
		return c.skipIfOverrun(ctx)
	}
	hostname, _ := os.Hostname() // The name is only for operators.
	lock, err := c.locker.TryLock(ctx, c.name, redlock.Meta(metaPrefix+c.due.Format(time.RFC3339)+" on "+hostname))
	if err != nil {
		// While nodes are failing, ErrHeld can also come from a competing request that gets no quorum either.
		if errors.Is(err, redlock.ErrHeld) && !hasNodeError(err) {
			c.mayBeTaken = true
		}
		return err
	}
	acquired := time.Now()
	c.mayBeTaken = false
	mayStart, err := c.reserve(ctx, lock)
	if !mayStart {
		_ = lock.Unlock(context.WithoutCancel(ctx)) // The Locker retries a failed release.
		return err
	}
	lock.SetMinHold(time.Since(acquired) + c.minHold)
	c.start(ctx, lock)
	return nil
}

// reserve waits for the due time and records it. It returns false without an error if another host has recorded it.
func (c *claim) reserve(ctx context.Context, lock *redlock.Lock) (mayStart bool, err error) {
	if isTaken := c.record.read(ctx); isTaken {
		return false, nil
	}
	if !c.sleepUntil(ctx, c.due) {
		return false, errShutdown
	}
	if err := lock.Reason(); err != nil { // Another host may be starting the run.
		return false, err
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
		return errBusy // The previous run has started late, so waiting for it lets the job catch up after a quarantine.
	}
	if err := c.record.write(ctx); err != nil {
		return err
	}
	c.log(slog.LevelWarn, "scheduled run skipped", errBusy)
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

// giveUp does not record the run, because a host whose clock is behind may still be able to start it.
func (c *claim) giveUp(ctx context.Context, cause error) {
	if c.now().Before(c.due) {
		return
	}
	if isTaken := c.record.read(ctx); isTaken {
		return
	}
	// Every host sees a lock that stays held, so they use a separate record to log that only once.
	if errors.Is(cause, redlock.ErrHeld) && !c.newRecord("blocked").isFirstToWrite(ctx) {
		return
	}
	c.log(slog.LevelWarn, mayBeSkipped, cause)
}

func (c *claim) log(level slog.Level, message string, cause error) {
	c.logger.Log(context.Background(), level, message, "job", c.name, "due", c.due, "cause", cause)
}
