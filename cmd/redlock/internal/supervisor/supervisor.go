// Package supervisor starts the job of "redlock exec", forwards signals to it, and ends it before its
// locks expire. The job is the user's command together with all processes that the command starts.
//
// The redlock process holds the locks, and sends the supervisor their new expiry after each renewal.
// The supervisor needs nothing else from redlock. If no new expiry arrives, the job gets SIGTERM one
// grace period before the last known expiry, and SIGKILL shortly before that expiry. A lock that is being
// renewed gets so close to its expiry only while nodes are in quarantine, and redlock may then postpone the
// SIGTERM. On Linux the supervisor is a separate process, so this works even while redlock is stopped or dead.
// Elsewhere the supervisor is a goroutine in redlock.
//
// A job moves through these phases, and never back:
//
//   - running: The command runs.
//   - awaiting a late signal: The command has ended and has left processes behind. If it exited normally,
//     those processes may continue, and the supervisor is done. But a shell that is signalled exits immediately,
//     possibly before the same signal reaches redlock, so the supervisor waits briefly before it decides.
//   - stopping: The job was asked to end, and has the grace period to clean up while the locks are held. After
//     a SIGTERM from outside it gets longer, for as long as the locks are renewed.
//   - killing: The job is killed repeatedly until none of its processes is left.
//
// Package job is the other side of this protocol, in the redlock process.
package supervisor

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
)

// phase is a stage in the life of a job. The package comment describes each phase.
type phase uint8

const (
	phaseRunning phase = iota
	phaseAwaitingLateSignal
	phaseStopping
	phaseKilling
)

// supervisor is the state machine that supervises one job. Only one goroutine uses it.
type supervisor struct {
	spec Spec
	// processes are the processes of the job. The field is nil until the job has started.
	processes proctree.Tree
	// now reads the clock on which all times of the supervisor are measured. Tests replace it.
	now func() time.Duration
	// notices is the queue of messages that redlock prints for the user.
	notices chan<- string

	phase phase
	// phaseBegan is when the job entered its current phase.
	phaseBegan time.Duration
	// validUntil is when the locks expire: the maximum of all expiry times that redlock has sent.
	validUntil time.Duration
	// postponedUntil is the latest postponement that redlock has sent, or 0.
	postponedUntil time.Duration
	// lockLost is set once the job is being ended because its locks are lost or about to expire.
	lockLost bool
	// outcome is filled in as the job proceeds, and is complete when run returns.
	outcome Outcome
	// lateSignalTicksLeft counts down the short wait after the command has ended (phaseAwaitingLateSignal), during
	// which a signal that ended the command may still reach redlock.
	lateSignalTicksLeft int
	// announcedLongCleanup is set once the user knows that the job may clean up for longer than the grace period.
	announcedLongCleanup bool

	signalHistory
}

func newSupervisor(spec Spec, notices chan<- string) *supervisor {
	return &supervisor{
		spec:          spec,
		now:           Now,
		notices:       notices,
		validUntil:    spec.ValidUntil,
		signalHistory: newSignalHistory(),
	}
}

// RunInProcess starts and supervises a job in the calling goroutine, and returns when the job is over.
// Such a supervisor is stopped and killed together with redlock, and knows only the job's process group.
// The calling goroutine stays locked to its thread.
func RunInProcess(spec Spec, updates <-chan Update, notices chan<- string) Outcome {
	runtime.LockOSThread() // Linux kills the command when the thread that started it ends.
	s := newSupervisor(spec, notices)
	if s.startJob(nil) {
		s.run(updates, nil, newAlarm())
	}
	return s.outcome
}

// startJob starts the command and reports whether it did. If not, s.outcome holds the reason.
func (s *supervisor) startJob(finder proctree.Finder) bool {
	if s.now() >= s.terminateAt() {
		s.outcome.Expired = true
		return false
	}
	processes, err := proctree.Start(proctree.Config{
		Path:      s.spec.Path,
		Args:      s.spec.Args,
		Env:       s.spec.Env,
		OwnGroup:  s.spec.OwnGroup,
		HolderPID: s.spec.HolderPID,
		Finder:    finder,
		Notify:    s.notify,
	})
	if err != nil {
		s.outcome = StartFailure(err)
		return false
	}
	s.processes = processes
	s.outcome.Started = true
	return true
}

// run supervises a started job until it is over, and completes s.outcome. A closed updates channel
// means that redlock has died. The channel ownSignals carries the signals that a supervisor process
// receives itself, and is nil for a supervisor inside redlock.
func (s *supervisor) run(updates <-chan Update, ownSignals <-chan os.Signal, deadlineAlarm *alarm) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	// ticks is nil while no countdown is active, so that a quietly running job costs no CPU time.
	var ticks <-chan time.Time
	for {
		state := s.processes.Poll()
		if !state.Running || s.enterDuePhaseAndSignal(state) {
			s.outcome.ExitStatus = state.ExitStatus
			return
		}
		switch {
		case !s.needsTicks():
			ticks = nil
		case ticks == nil:
			ticker.Reset(tickInterval)
			ticks = ticker.C
		}
		deadlineAlarm.set(s.nextDeadline(), s.now())
		select {
		case update, open := <-updates:
			if open {
				s.handleUpdate(update)
			} else {
				updates = nil
				s.enterPhase(phaseKilling)
			}
		case sig := <-ownSignals:
			s.handleOwnSignal(sig.(syscall.Signal))
		case <-ticks:
			s.handleTick()
		case <-s.processes.Changed():
		case <-deadlineAlarm.rings:
		}
	}
}

// needsTicks reports whether the supervisor needs its ticker, which is the case while a countdown is active.
// It is also the case in phaseStopping: the supervisor must then poll, because SIGCHLD announces only the end
// of direct children.
func (s *supervisor) needsTicks() bool {
	return len(s.ticksUntilForward) > 0 || len(s.onlySupervisorReceivedAt) > 0 ||
		s.phase == phaseAwaitingLateSignal || s.phase == phaseStopping
}

// enterDuePhaseAndSignal moves the job to the phase that is due, and sends the signals of that phase. It returns true
// if the command has ended by itself, so that its remaining processes may continue without supervision.
func (s *supervisor) enterDuePhaseAndSignal(state proctree.State) (done bool) {
	if !s.lockLost && s.now() >= s.terminateAt() {
		s.outcome.Expired = true
		s.handleLockLost()
	}
	if s.phase == phaseRunning && state.CommandEnded {
		s.enterPhase(phaseAwaitingLateSignal)
		s.lateSignalTicksLeft = forwardDelayTicks
	}
	if s.phase == phaseAwaitingLateSignal && s.lateSignalTicksLeft == 0 && len(s.ticksUntilForward) == 0 {
		if s.partsSignalledByOthers(syscall.SIGTERM) != 0 || s.partsSignalledByOthers(syscall.SIGINT) != 0 {
			s.outcome.StopRequested = true
		}
		if state.EndedBy == 0 && !s.outcome.StopRequested {
			return true
		}
		s.stopLeftovers(state.EndedBy)
	}
	if s.phase == phaseStopping && s.now() >= s.phaseBegan+s.spec.Grace/2 {
		// Processes that got only SIGINT now get SIGTERM, because a script's background jobs ignore SIGINT.
		s.sendSIGTERMUnlessReceived(proctree.WholeJob)
	}
	if s.phase == phaseStopping && s.now() >= s.killAt() {
		if state.CommandEnded {
			s.announceKill()
		}
		s.enterPhase(phaseKilling)
	}
	if s.phase == phaseStopping {
		s.announceLongCleanup()
	}
	if s.phase == phaseKilling {
		s.processes.Kill()
	}
	return false
}

// enterPhase moves the job to the given phase, unless the job has already reached or passed it.
func (s *supervisor) enterPhase(next phase) {
	if next > s.phase {
		s.phase = next
		s.phaseBegan = s.now()
	}
}

// terminateAt returns when the job gets SIGTERM unless the locks are renewed first.
func (s *supervisor) terminateAt() time.Duration {
	usual := s.validUntil - max(s.spec.Grace, s.spec.KillMargin)
	latest := s.validUntil - max(s.spec.LeastGrace, s.spec.KillMargin)
	return max(usual, min(s.postponedUntil, latest))
}

// killAt returns when a job that was asked to end gets SIGKILL: after the grace period, or shortly before the
// locks expire if that is earlier. A tenth of the grace that fits is kept for the killing, since a busy machine may
// need more than the KillMargin for a large job.
func (s *supervisor) killAt() time.Duration {
	fittingGrace := min(s.spec.Grace, s.validUntil-s.phaseBegan)
	margin := max(s.spec.KillMargin, fittingGrace/10)
	return min(s.phaseBegan+s.currentGrace(), s.validUntil-margin)
}

// nextDeadline returns when enterDuePhaseAndSignal must run again even if no event arrives.
func (s *supervisor) nextDeadline() time.Duration {
	switch s.phase {
	case phaseStopping:
		return s.killAt()
	case phaseKilling:
		return s.now() + proctree.KillInterval(s.now()-s.phaseBegan)
	}
	return s.terminateAt()
}

// handleUpdate applies a message from redlock.
func (s *supervisor) handleUpdate(update Update) {
	s.validUntil = max(s.validUntil, update.ValidUntil)
	s.postponedUntil = max(s.postponedUntil, update.PostponedUntil)
	if update.GroupSignal != 0 {
		s.recordDeliveryByOthers(update.GroupSignal, proctree.OriginalGroup)
	}
	if update.Signal != 0 {
		s.handleRedlockSignal(update.Signal)
	}
	if update.LockLost {
		s.handleLockLost()
	}
}

// handleLockLost begins to end a job whose locks are lost or about to expire. A renewal that succeeds
// afterwards does not save the job.
func (s *supervisor) handleLockLost() {
	s.lockLost = true
	clear(s.ticksUntilForward)
	s.enterPhase(phaseStopping)
	if s.now() < s.validUntil {
		s.sendSIGTERMUnlessReceived(proctree.WholeJob)
	} else {
		// The locks have expired already, as after a suspension of the machine. Somebody else may
		// hold them now, so the job must not even clean up.
		s.enterPhase(phaseKilling)
	}
}

// stopLeftovers begins to end the processes that the command has left behind, after a signal has ended the
// command or asked it to stop. The parameter endedBy is the signal that ended the command, or 0 if the
// command exited normally.
func (s *supervisor) stopLeftovers(endedBy syscall.Signal) {
	s.enterPhase(phaseStopping)
	// Processes that have just received a signal are presumably cleaning up. They get SIGTERM only after half
	// of the grace period.
	cleaningUp := s.lastForwardRecipients
	if endedBy != 0 && endedBy != s.lastForwarded {
		// The command died of another signal than the one forwarded last. So the processes that got the
		// forwarded signal cannot be assumed to be cleaning up.
		cleaningUp = 0
	}
	cleaningUp |= s.partsSignalledByOthers(endedBy) | s.partsSignalledByOthers(syscall.SIGINT)
	s.sendSIGTERMUnlessReceived(proctree.WholeJob &^ cleaningUp)
}

// notify queues a notice that redlock prints for the user. The notice is dropped if the queue is full.
func (s *supervisor) notify(format string, args ...any) {
	chans.TrySend(s.notices, fmt.Sprintf(format, args...))
}
