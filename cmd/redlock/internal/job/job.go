// Package job runs the command of "redlock exec" under a supervisor, from within the redlock process
// that holds the locks. The job is the command together with all processes that the command starts.
//
// [Job.Run] starts a supervisor (see package supervisor), and keeps it informed of each renewal, of a lost
// lock, and of the signals that redlock receives. On Linux, redlock starts its own program again as up to two
// helper processes. One is the supervisor. The other, the listener, runs only in a terminal, and detects
// signals sent to the whole process group. On other systems, or if the supervisor process cannot be started,
// the supervisor is a goroutine.
package job

import (
	"os"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
	"github.com/quorumlock/redlock/cmd/redlock/internal/supervisor"
)

// Locks are the held locks that protect a job.
type Locks interface {
	// ValidUntil returns when the first of the locks expires unless it is renewed.
	ValidUntil() time.Time
	// LossError returns nil while all locks are held, and otherwise the reason why one was lost.
	LossError() error
	// WatchLoss returns a channel that is closed when any lock ends, and a function that stops watching.
	WatchLoss() (lost <-chan struct{}, stop func())
}

// Job is a command to run while locks are held.
type Job struct {
	// Spec describes the command. Run fills in the fields OwnGroup and ValidUntil.
	Spec  supervisor.Spec
	Locks Locks
	// Signals carries the signals that redlock receives.
	Signals chan os.Signal
	// Renewed receives a value after each attempt to renew a lock, whether or not the attempt succeeded.
	Renewed <-chan struct{}
	// Postponements carries times until which the job need not be asked to end, if its locks last. It may be nil.
	Postponements <-chan time.Time
	// Notices is the queue of messages that redlock prints for the user.
	Notices chan<- string
}

// supervisorLink is redlock's connection to a running supervisor.
type supervisorLink struct {
	// send delivers an update to the supervisor. Once send has returned, the update takes effect even if the
	// redlock process is then suspended.
	send func(supervisor.Update)
	// outcome receives one value when the job is over.
	outcome <-chan supervisor.Outcome
	// groupSignals carries the signals that were sent to redlock's whole process group. The channel is nil if
	// the helper process that detects such signals (see listener) is not running.
	groupSignals <-chan syscall.Signal
}

// Run has a supervisor run the job, and returns when the job is over.
func (j *Job) Run() supervisor.Outcome {
	// In the foreground of a terminal, the job stays in redlock's process group. In a group of its own, the
	// job could not read the terminal. Making that group the foreground group is no solution, because Ctrl-C
	// and Ctrl-Z must also reach the rest of a pipeline or script.
	j.Spec.OwnGroup = !inTerminalForeground()
	if j.Spec.OwnGroup {
		signals.NotifyJobControl(j.Signals)
	}
	link, interruptedBy := j.startSupervisor()
	if interruptedBy != 0 {
		return supervisor.Outcome{ExitStatus: signals.ExitStatus(interruptedBy), StopRequested: true}
	}
	lost, stopWatching := j.Locks.WatchLoss()
	defer stopWatching()
	var stopSignal syscall.Signal
	for {
		select {
		case outcome := <-link.outcome:
			outcome.StopRequested = outcome.StopRequested || stopSignal != 0
			outcome.StopSignal = stopSignal
			return outcome
		case <-j.Renewed:
			link.send(supervisor.Update{ValidUntil: j.validUntil()})
		case until := <-j.Postponements:
			link.send(supervisor.Update{PostponedUntil: onSupervisorClock(until)})
		case <-lost:
			lost = nil
			link.send(supervisor.Update{LockLost: true})
		case sig := <-link.groupSignals:
			link.send(supervisor.Update{GroupSignal: sig})
		case sig := <-j.Signals:
			if signals.RequestsStop(sig) {
				stopSignal = sig.(syscall.Signal)
			}
			j.forwardSignal(sig.(syscall.Signal), link)
		}
	}
}

// forwardSignal reports a signal that redlock has received to the supervisor.
func (j *Job) forwardSignal(sig syscall.Signal, link supervisorLink) {
	if sig == signals.Continue && j.Locks.LossError() != nil {
		return // A job that lost its lock while it was stopped must be ended, not resumed.
	}
	update := supervisor.Update{Signal: sig}
	fromKeyboard := sig == syscall.SIGINT || sig == syscall.SIGQUIT
	if link.groupSignals == nil && !j.Spec.OwnGroup && fromKeyboard {
		// No helper process reports the signals sent to the whole process group. So assume that the user
		// typed Ctrl-C or Ctrl-\, which the terminal sends to the whole group.
		update.GroupSignal = sig
	}
	link.send(update)
	signals.SuspendIfRequested(sig)
}

// validUntil returns the expiry of the locks on the supervisor's clock. For a lost lock the result is in the
// past. The supervisor ignores an expiry that is earlier than one it already has, so the job still gets its
// grace period in that case.
func (j *Job) validUntil() time.Duration { return onSupervisorClock(j.Locks.ValidUntil()) }

// onSupervisorClock converts a time to the clock of the supervisor.
func onSupervisorClock(t time.Time) time.Duration {
	// The supervisor's clock is read first, so that a pause between the two readings makes the result
	// too early rather than too late.
	now := supervisor.Now()
	return now + time.Until(t)
}

// startSupervisorGoroutine starts the job under a supervisor that runs inside this process.
func (j *Job) startSupervisorGoroutine() supervisorLink {
	j.Spec.ValidUntil = j.validUntil()
	updates := make(chan supervisor.Update)
	outcome := make(chan supervisor.Outcome, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		outcome <- supervisor.RunInProcess(j.Spec, updates, j.Notices)
	}()
	send := func(update supervisor.Update) {
		// To wait until the supervisor has acted on the update, an empty update is sent after it. The channel
		// is unbuffered, so that second send completes only when the supervisor is done with the first.
		for _, next := range []supervisor.Update{update, {}} {
			select {
			case updates <- next:
			case <-done:
			}
		}
	}
	return supervisorLink{send: send, outcome: outcome}
}
