package supervisor

import (
	"syscall"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
)

// This file makes sure that a job gets each signal exactly once, whether the signal was sent to
// redlock alone, to redlock's process group, or to every process of a service.

const (
	// signalSpread is how long a sender who signals many processes may need to reach them all.
	signalSpread = 100 * time.Millisecond
	// spreadTicks is the number of ticks in signalSpread. The supervisor counts ticks instead of
	// setting one timer, so that the wait gets longer on a busy machine, where the sender is slow too.
	spreadTicks = 10
	// tickInterval is the time between two ticks of a countdown.
	tickInterval = signalSpread / spreadTicks

	// sameSignalWindow is how far apart two processes may receive a signal for both deliveries to
	// count as the same signal.
	sameSignalWindow = time.Second
)

// signalHistory records which processes have received which signals.
type signalHistory struct {
	// ticksUntilForward holds the signals that wait to be forwarded to the job, each with its countdown.
	ticksUntilForward map[syscall.Signal]int
	// directDeliveries holds the signals that reached the job directly from their sender.
	directDeliveries map[syscall.Signal]delivery
	// redlockReceivedAt holds the time at which redlock last reported each terminating signal.
	redlockReceivedAt map[syscall.Signal]time.Duration
	// supervisorOnlyAt holds the arrival times of signals that the supervisor has received and
	// redlock has not reported.
	supervisorOnlyAt map[syscall.Signal]time.Duration
	// lastForwarded is the terminating signal that was forwarded most recently.
	lastForwarded syscall.Signal
	// lastForwardReached is the part of the job that has received lastForwarded, from any sender.
	lastForwardReached proctree.Part
	// gotSIGTERM is the part of the job that has received SIGTERM, from any sender.
	gotSIGTERM proctree.Part
}

func newSignalHistory() signalHistory {
	return signalHistory{
		ticksUntilForward: map[syscall.Signal]int{},
		directDeliveries:  map[syscall.Signal]delivery{},
		redlockReceivedAt: map[syscall.Signal]time.Duration{},
		supervisorOnlyAt:  map[syscall.Signal]time.Duration{},
	}
}

// delivery records when a signal reached which part of a job.
type delivery struct {
	at    time.Duration
	parts proctree.Part
}

// terminateOnce sends SIGTERM to those of the given processes that have not had SIGTERM yet.
// Many programs abandon their clean-up at a second SIGTERM.
func (s *supervisor) terminateOnce(parts proctree.Part) {
	s.gotSIGTERM |= s.reachedDirectly(syscall.SIGTERM)
	parts &^= s.gotSIGTERM
	if parts == 0 {
		return
	}
	s.gotSIGTERM |= parts
	s.processes.Signal(syscall.SIGTERM, parts)
	s.processes.Signal(signals.Continue, parts) // A stopped process would not act on SIGTERM.
}

// handleRedlockSignal handles a signal that redlock has received. A terminating signal is forwarded
// only after signalSpread, when the supervisor knows whether the sender has signalled the job too.
func (s *supervisor) handleRedlockSignal(sig syscall.Signal) {
	if !signals.IsTerminating(sig) {
		s.processes.Signal(sig, proctree.Recipients(sig, s.spec.OwnGroup))
		return
	}
	s.redlockReceivedAt[sig] = s.now()
	delete(s.supervisorOnlyAt, sig)
	if signals.RequestsStop(sig) {
		s.outcome.StopRequested = true
	}
	_, alreadyPending := s.ticksUntilForward[sig] // For example, timeout(1) sends each signal twice.
	if !alreadyPending && s.phase < phaseStopping {
		s.ticksUntilForward[sig] = spreadTicks
	}
}

// handleOwnSignal handles a signal that the supervisor process has received. If redlock receives the
// same signal, the sender has signalled every process of a service, including the job. If redlock does
// not, as after "kill $PPID" in the job, handleTick later treats the signal as one sent to redlock.
func (s *supervisor) handleOwnSignal(sig syscall.Signal) {
	s.recordDirectDelivery(sig, proctree.WholeJob)
	receivedAt, received := s.redlockReceivedAt[sig]
	redlockGotItToo := received && s.now()-receivedAt < sameSignalWindow
	if signals.IsTerminating(sig) && !redlockGotItToo {
		s.supervisorOnlyAt[sig] = s.now()
	}
}

// handleTick advances all countdowns, forwards the signals that are due, and accepts signals that
// only the supervisor has received within sameSignalWindow.
func (s *supervisor) handleTick() {
	s.settleTicksLeft = max(s.settleTicksLeft-1, 0)
	for sig := range s.ticksUntilForward {
		s.ticksUntilForward[sig]--
		if s.ticksUntilForward[sig] == 0 {
			delete(s.ticksUntilForward, sig)
			s.forward(sig)
		}
	}
	for sig, receivedAt := range s.supervisorOnlyAt {
		if s.now()-receivedAt >= sameSignalWindow {
			s.handleRedlockSignal(sig)
		}
	}
}

// forward sends a terminating signal to those processes of the job that have not received it directly.
//
// Processes outside the job's process group get neither SIGHUP nor a signal that was sent to the group,
// such as Ctrl-C. A program may keep running after those signals, and may have moved its children out
// of the group to shield them.
func (s *supervisor) forward(sig syscall.Signal) {
	alreadyReached := s.reachedDirectly(sig)
	targets := proctree.WholeJob
	if !signals.RequestsStop(sig) || alreadyReached == proctree.OriginalGroup {
		targets = proctree.GroupAndCommand
	}
	s.processes.Signal(sig, targets&^alreadyReached)
	s.processes.Signal(signals.Continue, targets|alreadyReached)
	s.lastForwarded = sig
	s.lastForwardReached = targets | alreadyReached
	if sig == syscall.SIGTERM {
		s.gotSIGTERM |= s.lastForwardReached
	}
}

// recordDirectDelivery records that a sender other than the supervisor has signalled a part of the job.
func (s *supervisor) recordDirectDelivery(sig syscall.Signal, parts proctree.Part) {
	s.directDeliveries[sig] = delivery{at: s.now(), parts: parts | s.reachedDirectly(sig)}
}

// reachedDirectly returns the part of the job that has received the signal from another sender within
// the last sameSignalWindow.
func (s *supervisor) reachedDirectly(sig syscall.Signal) proctree.Part {
	last := s.directDeliveries[sig]
	if s.now()-last.at >= sameSignalWindow {
		return 0
	}
	return last.parts
}
