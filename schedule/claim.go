package schedule

// This file decides which host starts a run. One host is chosen in advance to go first. At the due time it acquires the
// job's lock, records the due time, and starts the job. The lock makes the record uncontended, so that it reaches every
// healthy node. The other hosts make the same attempts until they see the record, because the first host may crash or
// shut down before it has written one.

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

const (
	// metaPrefix distinguishes this package's runs from other clients of the job's lock.
	metaPrefix = "scheduled run due "
	// recoveryTime is how long after a quarantine a waiting host needs to record its run.
	recoveryTime = 5 * time.Second

	mayBeSkipped = "scheduled run may have been skipped"
)

var (
	errBusy        = errors.New("the previous run is still busy")
	errShutdown    = errors.New("this host shut down while it was waiting to start the run")
	errOtherClient = errors.New("a client that does not use package schedule has the job's lock")
	errLate        = errors.New("this host did not get to the run within its start window")
)

// claim is one host's effort to start the run for one due time.
type claim struct {
	*runner
	record         *record
	due, windowEnd time.Time
	// interval is the time until the next due time.
	interval time.Duration
	// mayBeTaken is true if another host was ahead of this one, or the run was due before this host started. A missing
	// record then proves nothing after a quarantine, because the nodes may have lost it.
	mayBeTaken bool
}

func (r *runner) newClaim(due time.Time) *claim {
	c := &claim{runner: r, due: due, interval: intervalAfter(r.schedule, due)}
	c.windowEnd = due.Add(min(max(c.interval/2, time.Minute), time.Hour))
	c.record = c.newRecord("due", c.windowEnd.Add(clockAllowance))
	return c
}

// resolve returns when the run has been started, left to another host or logged. It returns only fatal errors.
func (c *claim) resolve(ctx context.Context) error {
	c.yieldToFirstHost(ctx)
	cause := errLate
	for !c.record.isTaken(ctx) {
		if !c.sleepUntil(ctx, c.due) {
			c.giveUp(ctx, errShutdown)
			return nil
		}
		if c.isLate() {
			c.giveUp(ctx, cause)
			return nil
		}
		cause = c.attempt(ctx)
		if cause == nil || isFatal(cause) {
			return cause
		}
		if c.mayBeTaken && errors.Is(cause, redlock.ErrNoQuorum) && errors.Is(cause, node.ErrQuarantine) {
			// This host must not start the run, but another host may still do so after the quarantine.
			c.sleepUntil(ctx, c.now().Add(c.locker.MaxTTL()+recoveryTime))
			c.giveUp(ctx, cause)
			return nil
		}
		c.pause(ctx)
	}
	return nil
}

// yieldToFirstHost picks a host to go first, and holds back the others until shortly after the due time. If many jobs
// are due at once, the requests of all hosts would otherwise delay the starts.
func (c *claim) yieldToFirstHost(ctx context.Context) {
	if !c.now().Before(c.due) {
		return
	}
	err := c.newRecord("first", c.due.Add(c.pollInterval())).write(ctx)
	if errors.Is(err, redlock.ErrHeld) {
		c.noteRefusal(err)
		c.sleepUntil(ctx, c.due)
		c.pause(ctx)
	}
}

func (c *claim) pause(ctx context.Context) {
	jitter := rand.N(c.pollInterval()/4 + 1)
	c.sleepUntil(ctx, c.now().Add(c.pollInterval()+jitter))
}

func (c *claim) noteRefusal(err error) {
	// While nodes are failing, ErrHeld can also come from a competing request that gets no quorum either.
	if errors.Is(err, redlock.ErrHeld) && !hasNodeError(err) {
		c.mayBeTaken = true
	}
}

func (c *claim) isLate() bool { return c.now().After(c.windowEnd) }

// attempt returns nil if it has started the run, skipped it or left it to another client. Otherwise it returns the
// reason to try again.
func (c *claim) attempt(ctx context.Context) error {
	if c.isRunning.Load() {
		// Only the running host skips a run. To the others, a busy host looks the same as one that has just crashed.
		return c.skipIfOverrun(ctx)
	}
	hostname, _ := os.Hostname() // The name is only for operators.
	lock, err := c.locker.TryLock(ctx, c.name, redlock.Meta(metaPrefix+c.due.Format(time.RFC3339)+" on "+hostname))
	if errors.Is(err, redlock.ErrHeld) && c.isHeldByOtherClient(ctx) {
		if c.record.isFirstToWrite(ctx) {
			c.log(slog.LevelInfo, "scheduled run left to another client", errOtherClient)
		}
		return nil
	}
	if err != nil {
		c.noteRefusal(err)
		return err
	}
	c.mayBeTaken = false
	c.overrunsAt = c.now().Add(c.interval / 2)
	if err := c.reserve(ctx, lock); err != nil {
		_ = lock.Unlock(context.WithoutCancel(ctx)) // The Locker retries a failed release.
		return err
	}
	lock.SetMinHold(c.minHold)
	c.start(ctx, lock)
	return nil
}

// reserve records the due time, and returns nil if this host may start the job.
func (c *claim) reserve(ctx context.Context, lock *redlock.Lock) error {
	if err := c.record.write(ctx); err != nil {
		return err
	}
	if c.isLate() { // The host may have been suspended until an earlier record had expired.
		return errLate
	}
	return lock.Reason()
}

func (c *claim) skipIfOverrun(ctx context.Context) error {
	// The previous run may be busy only because polling or a quarantine has delayed its start.
	if now := c.now(); now.Before(c.due.Add(2*c.pollInterval())) || now.Before(c.overrunsAt) {
		return errBusy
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
	ctx = context.WithoutCancel(ctx)
	isDue := !c.now().Before(c.due)
	if !isDue || c.record.isTaken(ctx) {
		return
	}
	// Every host sees a lock that stays held, so they use a separate record to log that only once.
	if errors.Is(cause, redlock.ErrHeld) && !c.newRecord("blocked", c.record.end).isFirstToWrite(ctx) {
		return
	}
	c.log(slog.LevelWarn, mayBeSkipped, cause)
}

func (c *claim) log(level slog.Level, message string, cause error) {
	c.logger.Log(context.Background(), level, message, "job", c.name, "due", c.due, "cause", cause)
}
