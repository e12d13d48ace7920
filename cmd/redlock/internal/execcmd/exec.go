// Package execcmd implements "redlock exec", which holds one or more locks while a command runs.
//
// The function acquireRunAndRelease contains the whole sequence: acquire the locks, run the command as a job, hold the
// locks for the rest of --min-hold, release them, and report any errors. Package job runs the command, and package
// supervisor terminates it before the locks expire.
//
// Standard error may block, as on a full pipe. So while locks are held, all messages go through a
// noticePrinter in the background, and errors are printed after the release.
package execcmd

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/job"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
	"github.com/quorumlock/redlock/cmd/redlock/internal/supervisor"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/redlock"
)

// These are the exit statuses of "redlock exec" other than those of the job and --conflict-exit-code.
// They follow sysexits.h where it has a matching status, because commands seldom use those numbers.
const (
	// ExitUsage means that the command line or the list of nodes is invalid.
	ExitUsage = 64
	// exitNoQuorum means that the locks were not acquired because too few nodes voted, or for any other
	// reason except a known holder or bad usage.
	exitNoQuorum = 69
	// exitLockLost means that a lock was lost before the job had ended.
	exitLockLost = 79
)

// Run runs the command under its locks, and returns the exit status.
//
// If SIGINT has ended the command or the wait, Run ends this process with SIGINT too, so that a calling shell
// aborts its script. Exiting with status 130 is not enough: after any regular exit, a shell assumes that the
// program has handled Ctrl-C, and continues.
func (c *Command) Run(streams cli.Streams) int {
	received := make(chan os.Signal, 16)
	signals.NotifyForwarded(received)
	interrupts := make(chan os.Signal, 1)
	signals.NotifyUnlessIgnored(interrupts, os.Interrupt)
	status := c.acquireRunAndRelease(streams, received)
	signal.Stop(received)
	signal.Stop(interrupts)
	if status == signals.ExitStatus(syscall.SIGINT) && len(interrupts) > 0 {
		signals.DieOfInterrupt()
	}
	return status
}

// acquireRunAndRelease acquires the locks, runs the command, releases the locks, and returns the exit status.
// The channel received carries the signals that this process gets.
func (c *Command) acquireRunAndRelease(streams cli.Streams, received chan os.Signal) int {
	path, err := proctree.FindCommand(c.Command[0])
	if err != nil {
		// A command that cannot start is reported before anybody waits for a lock.
		return c.reportStartFailure(streams, supervisor.StartFailure(err))
	}
	progress := newProgressMonitor(c.FleetsOf(c.Names...))
	logger := slog.New(dataKeyHandler{monitor: progress})
	lockers, err := c.Open(append(c.TTLOptions(), redlock.WithObserver(progress.onEvent), redlock.WithLogger(logger))...)
	if err != nil {
		return c.reportNotAcquired(streams, nil, err)
	}
	defer lockers.Close()
	if err := c.checkFairNamesShareGroup(); err != nil {
		return c.reportNotAcquired(streams, lockers, err)
	}

	printer := newNoticePrinter(streams.Stderr)
	if c.Verbose || display.IsTerminal(streams.Stderr) && !c.Quiet {
		progress.notices = printer.lines
	}
	held, interruptedBy, err := c.acquireAndExplainWait(lockers, received, progress, printer.lines)
	minHoldEnd := time.Now().Add(c.MinHold)
	if interruptedBy != nil {
		// After a signal, exec exits without waiting for unreachable nodes or blocked output.
		c.warnOfUnreleased(lockers, c.shutDown(lockers, 0, received), printer.lines)
		printer.closeWithoutBlocking()
		return signals.ExitStatus(interruptedBy.(syscall.Signal))
	}
	if err != nil {
		printer.flushAndClose()
		status := c.reportNotAcquired(streams, lockers, err)
		// An attempt that got no answer may have set the keys.
		printer = newNoticePrinter(streams.Stderr)
		c.warnOfUnreleased(lockers, c.shutDown(lockers, rollbackWait, received), printer.lines)
		printer.flushAndClose()
		return status
	}

	outcome, lossErr := c.runJob(path, lockers, held, received, progress, printer.lines)
	var minHoldErr error
	if outcome.Started && lossErr == nil && !wasInterrupted(outcome) && time.Now().Before(minHoldEnd) {
		minHoldErr = c.completeMinHold(lockers, held, minHoldEnd, outcome.StopRequested, received, progress)
	}
	// The release comes before any output, because standard error may block.
	releaseErr := c.releaseAndShutDown(lockers, held, received, printer.lines)
	printer.flushAndClose()
	if minHoldErr != nil {
		return streams.Failf(outcome.ExitStatus, "%v; the command had already exited with status %d, "+
			"but other clients may acquire the lock before --min-hold has elapsed", minHoldErr, outcome.ExitStatus)
	}
	return c.reportOutcome(streams, outcome, lossErr, releaseErr)
}

// acquireAndExplainWait is acquireUnlessSignalled with notices that tell the user what the command waits for.
func (c *Command) acquireAndExplainWait(
	lockers *groups.Groups, received <-chan os.Signal, progress *progressMonitor, notices chan<- string,
) (held heldLocks, interruptedBy os.Signal, err error) {
	stopExplaining := progress.startPrintingWaitReasons(c.Names, func() string { return c.describeBlocker(lockers) })
	stopExplainingGuard := c.startExplainingGuard(lockers, progress, notices)
	stopExplainingDataKeys := c.startExplainingDataKeys(progress, notices)
	held, interruptedBy, err = c.acquireUnlessSignalled(lockers, received, progress)
	stopExplaining()
	stopExplainingGuard()
	stopExplainingDataKeys()
	c.warnIfGuardIsBypassed(progress, notices)
	return held, interruptedBy, err
}

// runJob runs the command in the file path under the held locks. lossErr is nil if they were held for the whole job.
func (c *Command) runJob(
	path string, lockers *groups.Groups, held heldLocks, received chan os.Signal, progress *progressMonitor, notices chan<- string,
) (outcome supervisor.Outcome, lossErr error) {
	grace := c.newGraceRule(c.shortestMaxTTL(lockers))
	postponements, stopPostponing := grace.startPostponing(held)
	lockedJob := &job.Job{
		Spec:          c.jobSpec(path, held, grace),
		Postponements: postponements,
		Locks:         held,
		Signals:       received,
		Renewed:       progress.renewalAttempted,
		Notices:       notices,
	}
	outcome = lockedJob.Run()
	stopPostponing()
	renewalErr := progress.lastRenewalError(c.TTL)
	lossErr = errorIfLostDuringJob(held, outcome, renewalErr)
	return outcome, grace.withAdvice(lossErr, renewalErr, c.Advise("max-ttl"))
}

// releaseAndShutDown releases the locks and closes the Lockers. It returns the release error, unless a retry succeeded
// during the shutdown.
func (c *Command) releaseAndShutDown(lockers *groups.Groups, held heldLocks, received <-chan os.Signal, notices chan<- string) error {
	err := held.release()
	isUnconfirmed := errors.Is(err, redlock.ErrNoQuorum) && !errors.Is(err, redlock.ErrLost)
	if isUnconfirmed {
		c.announceReleaseWait(lockers, notices)
	}
	unreleased := c.shutDown(lockers, releaseWait, received)
	c.warnOfUnreleased(lockers, unreleased, notices)
	if isUnconfirmed && len(unreleased) == 0 {
		return nil // The shutdown retried the release successfully.
	}
	return err
}

// jobSpec describes the job for its supervisor. path is the file of the command.
func (c *Command) jobSpec(path string, held heldLocks, rule graceRule) supervisor.Spec {
	return supervisor.Spec{
		Path:       path,
		Args:       c.Command,
		Env:        held.environment(os.Environ()),
		HolderPID:  os.Getpid(),
		Grace:      rule.grace,
		LeastGrace: rule.leastGrace(),
		KillMargin: rule.killMargin(),

		GraceAfterSIGTERM:    rule.graceAfterSIGTERM(),
		ForwardToCommandOnly: c.SignalScope == "command",
	}
}

// shortestMaxTTL returns the shortest MaxTTL of the groups that have one of the names.
func (c *Command) shortestMaxTTL(lockers *groups.Groups) time.Duration {
	shortest := time.Duration(math.MaxInt64)
	for _, name := range c.Names {
		shortest = min(shortest, lockers.For(name).MaxTTL())
	}
	return shortest
}

var (
	// errRenewalFailed means that the supervisor ended the job after a renewal had failed.
	errRenewalFailed = errors.New("redlock: lock lost: too few nodes confirmed the renewal, and the lock is about to expire")
	// errRenewalLate means that the supervisor ended the job although no renewal had failed.
	errRenewalLate = errors.New(
		"redlock: lock lost: it was not renewed in time, possibly because redlock was suspended or the nodes are slow")
)

// errorIfLostDuringJob returns nil if the locks were held for the whole job. Otherwise it returns why they were lost
// or about to expire. The parameter renewalErr is the error of the last renewal.
func errorIfLostDuringJob(held heldLocks, outcome supervisor.Outcome, renewalErr error) error {
	if err := held.LossError(); err != nil || !outcome.Expired {
		return err
	}
	if renewalErr == nil {
		return wrapWithLockNames(errRenewalLate, held.names()...)
	}
	return fmt.Errorf(
		"%w: %s", wrapWithLockNames(errRenewalFailed, held.firstToExpire().Name()), messageWithoutRedlockPrefix(renewalErr),
	)
}

// reportNotAcquired prints why the locks were not acquired and who holds them, and returns the exit status.
func (c *Command) reportNotAcquired(streams cli.Streams, lockers *groups.Groups, err error) int {
	if cli.IsUsageError(err) {
		defer streams.PointToHelp("redlock exec")
		return streams.Failf(ExitUsage, "%v", err)
	}
	if !errors.Is(err, redlock.ErrHeld) {
		defer lockview.FailuresIn(err).PrintAdvice(streams.Stderr)
		return streams.Failf(exitNoQuorum, "%v", err)
	}
	status := int(c.ConflictExitCode)
	if errors.Is(err, claim.ErrDataKey) && !c.Quiet {
		// Even "-E 0" reports this conflict, because the job would never run on any host.
		return streams.Failf(status, "%v", err)
	}
	// With "-E 0" the user expects that somebody else may hold the lock. Outside a terminal nothing is
	// printed then, because cron mails all output.
	silentConflict := status == cli.ExitOK && !c.Verbose && !display.IsTerminal(streams.Stderr)
	if c.Quiet || silentConflict {
		return status
	}
	if holders := c.listHolders(lockers); holders != "" {
		return streams.Failf(status, "%v: %s", err, holders)
	}
	return streams.Failf(status, "%v", err)
}

// reportOutcome prints what went wrong with the job or with the release of its locks, if anything,
// and returns the exit status.
func (c *Command) reportOutcome(streams cli.Streams, outcome supervisor.Outcome, lossErr, releaseErr error) int {
	switch {
	case outcome.StartError != "":
		return c.reportStartFailure(streams, outcome)
	case !outcome.Started && lossErr == nil:
		return outcome.ExitStatus // A terminating signal arrived before the command started.
	case !outcome.Started:
		return streams.Failf(exitLockLost, "%v; the command was not started", lossErr)
	case lossErr != nil:
		return streams.Failf(exitLockLost, "%v; the command exited with status %d", lossErr, outcome.ExitStatus)
	case errors.Is(releaseErr, redlock.ErrLost):
		return streams.Failf(exitLockLost, "%v; the command exited with status %d before the loss was detected",
			releaseErr, outcome.ExitStatus)
	case releaseErr != nil:
		return streams.Failf(outcome.ExitStatus, "%v; the lock will expire automatically", releaseErr)
	}
	return outcome.ExitStatus
}

// reportStartFailure prints why the command could not be started, and returns the exit status.
func (c *Command) reportStartFailure(streams cli.Streams, outcome supervisor.Outcome) int {
	if address.LooksLikeAddress(c.Command[0]) {
		return streams.Failf(outcome.ExitStatus, "redlock: the command looks like a node address: "+
			"quote the entire --nodes list, and put the command after --")
	}
	return streams.Failf(outcome.ExitStatus, "redlock: %s: %s", c.Command[0], outcome.StartError)
}
