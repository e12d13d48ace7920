package execcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
	"github.com/quorumlock/redlock/cmd/redlock/internal/supervisor"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/redlock"
)

// retryInterval is the pause before completeMinHold repeats a failed extension.
const retryInterval = 250 * time.Millisecond

// exitRetryLimit is how long completeMinHold still retries after a terminating signal. It outlasts a brief stall of
// the nodes, and is well below the 10 s after which "docker stop" sends SIGKILL.
const exitRetryLimit = 3 * time.Second

// wasInterrupted reports whether a signal has stopped the job, which then leaves no hold so that another host can
// run it. A command that succeeded before SIGTERM reached it was not interrupted, and must not run again.
func wasInterrupted(outcome supervisor.Outcome) bool {
	succeededFirst := outcome.StopSignal == syscall.SIGTERM && !outcome.StopDelivered && outcome.ExitStatus == 0
	return outcome.StopRequested && !succeededFirst
}

// completeMinHold implements --min-hold: after the command has ended, it keeps the names locked until
// minHoldEnd. Otherwise a host whose clock is behind could run the same job again. It returns an error if the
// locks are lost meanwhile, or if the rest of the hold may not reach a quorum.
//
// Waiting for the whole time would delay a calling script, or the mail that cron sends. So completeMinHold
// waits only until the remaining time is at most the MaxTTL. Then it sets a MinHold on the locks. Their
// release then leaves placeholder keys on the nodes, which keep the names locked for the rest of the time.
//
// A terminating signal ends the wait early. SIGINT is the user's way to cancel the hold. The other signals, as
// from a reboot or a closed terminal, leave the rest of the hold on the nodes. The parameter stopRequested says
// that such a signal has already arrived.
func (c *Command) completeMinHold(
	lockers *groups.Groups, held heldLocks, minHoldEnd time.Time, stopRequested bool,
	received <-chan os.Signal, progress *progressMonitor,
) error {
	lost, stopWatching := held.WatchLoss()
	defer stopWatching()
	var exitDeadline <-chan time.Time // It is nil until a signal asks the process to exit.
	if stopRequested {
		exitDeadline = time.After(exitRetryLimit)
	}
	for firstAttempt := true; time.Now().Before(minHoldEnd); firstAttempt = false {
		// The locks are extended first, for two reasons. The extension shows that a majority is reachable
		// now, which matters because nobody retries the release after the process exits. It also restores the
		// lock on nodes that lack it, and only a node that has the lock can keep the name locked.
		err := c.extendAll(held)
		pause := time.Until(minHoldEnd) - c.longestPlaceholder(lockers)
		if exitDeadline != nil {
			pause = 0
		}
		switch {
		case firstAttempt && errors.Is(err, redlock.ErrLost):
			return nil // The lock was lost while the command ran, which the release will report.
		case err == nil && pause <= 0:
			held.setMinHold(c.MinHold)
			return nil
		case pause > firstNoticeDelay:
			progress.notify("holding %s for another %s because of --min-hold; press Ctrl-C to cancel the hold",
				quoteNames(c.Names), roughDuration(time.Until(minHoldEnd)))
		}
		select {
		case <-time.After(max(pause, retryInterval)):
		case <-lost:
			return held.LossError()
		case <-exitDeadline:
			// The release may still reach a quorum, although the extensions have not.
			held.setMinHold(c.MinHold)
			return err
		case sig := <-received:
			if sig == syscall.SIGINT {
				return nil
			}
			if signals.IsTerminating(sig) && exitDeadline == nil {
				exitDeadline = time.After(exitRetryLimit)
			}
		}
	}
	return nil
}

// longestPlaceholder returns how much of the hold is left to the nodes if no signal arrives. The quarantine
// protects a placeholder of this length even if all nodes lose their data.
func (c *Command) longestPlaceholder(lockers *groups.Groups) time.Duration {
	return min(cmp.Or(c.MaxTTL, math.MaxInt64), c.shortestMaxTTL(lockers))
}

// extendAll extends the locks one by one, and stops at the first error so that an outage costs only one
// timeout. That timeout is --node-timeout, or 250 ms without the flag.
func (c *Command) extendAll(held heldLocks) error {
	for _, lock := range held.locks {
		ctx, cancel := context.WithTimeout(context.Background(), c.TimeoutOr(connect.LockTimeout))
		err := lock.Extend(ctx)
		cancel()
		if err != nil {
			return wrapWithLockNames(err, lock.Name())
		}
	}
	return nil
}

// roughDuration formats a duration in whole seconds, minutes or hours.
func roughDuration(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", max(0, int(d.Seconds())))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	}
	return fmt.Sprintf("%d h", int(d.Hours()))
}
