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
	// signalForwardDelay is how long a terminating signal waits before it is forwarded. A sender that signals
	// many processes, such as systemd, may need this long to reach them all.
	signalForwardDelay = 100 * time.Millisecond
	// forwardDelayTicks is the number of ticks into which signalForwardDelay is divided. The supervisor
	// counts ticks instead of setting one timer. On a busy machine ticks are missed, so the wait gets longer,
	// which gives a slow sender more time.
	forwardDelayTicks = 10
	// tickInterval is the time between two ticks of a countdown.
	tickInterval = signalForwardDelay / forwardDelayTicks

	// sentTogetherWindow is the time within which two processes must receive a signal for the supervisor to
	// assume that it was sent to both together.
	sentTogetherWindow = time.Second
)

// signalHistory records which processes have received which signals.
type signalHistory struct {
	// ticksUntilForward maps each signal that waits to be forwarded to the job to the number of ticks left to
	// wait.
	ticksUntilForward map[syscall.Signal]int
	// lastDeliveryByOthers records, for each signal, when and where the job last received it directly from a
	// sender other than the supervisor.
	lastDeliveryByOthers map[syscall.Signal]signalDelivery
	// redlockReceivedAt holds the time at which redlock last reported each terminating signal.
	redlockReceivedAt map[syscall.Signal]time.Duration
	// onlySupervisorReceivedAt holds the arrival time of each signal that has reached the supervisor process
	// but, so far, not the redlock process.
	onlySupervisorReceivedAt map[syscall.Signal]time.Duration
	// firstStopRequestAt is when redlock first reported a signal that asks the job to stop, or nil.
	firstStopRequestAt *time.Duration
	// stopWasRepeated is true if redlock has reported another such signal that was not sent together with the first.
	stopWasRepeated bool
	// lastForwarded is the terminating signal that was forwarded most recently.
	lastForwarded syscall.Signal
	// lastForwardRecipients selects the processes of the job that have received the signal lastForwarded,
	// either from the supervisor or directly.
	lastForwardRecipients proctree.Part
	// sigtermRecipients selects the processes of the job that have received SIGTERM, either from the
	// supervisor or directly.
	sigtermRecipients proctree.Part
}

func newSignalHistory() signalHistory {
	return signalHistory{
		ticksUntilForward:        map[syscall.Signal]int{},
		lastDeliveryByOthers:     map[syscall.Signal]signalDelivery{},
		redlockReceivedAt:        map[syscall.Signal]time.Duration{},
		onlySupervisorReceivedAt: map[syscall.Signal]time.Duration{},
	}
}

// signalDelivery records when a signal reached which part of a job.
type signalDelivery struct {
	at    time.Duration
	parts proctree.Part
}

// sendSIGTERMUnlessReceived sends SIGTERM to those of the given processes that have not had SIGTERM yet.
// Many programs abandon their cleanup at a second SIGTERM.
func (s *supervisor) sendSIGTERMUnlessReceived(parts proctree.Part) {
	s.sigtermRecipients |= s.partsSignalledByOthers(syscall.SIGTERM)
	parts &^= s.sigtermRecipients
	if parts == 0 {
		return
	}
	s.sigtermRecipients |= parts
	s.processes.Signal(syscall.SIGTERM, parts)
	s.processes.Signal(signals.Continue, parts) // A stopped process would not act on SIGTERM.
}

// handleRedlockSignal handles a signal that the redlock process has received. A terminating signal is
// forwarded only after signalForwardDelay. By then the supervisor knows whether the sender has signalled the
// job too.
func (s *supervisor) handleRedlockSignal(sig syscall.Signal) {
	if !signals.IsTerminating(sig) {
		s.processes.Signal(sig, proctree.Recipients(sig, s.spec.OwnGroup, s.forwardingScope()))
		return
	}
	s.redlockReceivedAt[sig] = s.now()
	delete(s.onlySupervisorReceivedAt, sig)
	if signals.RequestsStop(sig) {
		s.recordStopRequest()
	}
	_, alreadyPending := s.ticksUntilForward[sig] // For example, timeout(1) sends each signal twice.
	if !alreadyPending && s.phase < phaseStopping {
		s.ticksUntilForward[sig] = forwardDelayTicks
	}
}

// handleOwnSignal handles a signal that the supervisor process has received. If redlock receives that signal
// too, the sender is taken to have signalled every process of a service, including the job. If only the
// supervisor receives it, as after "kill $PPID" in the job, handleTick later treats it as sent to redlock.
func (s *supervisor) handleOwnSignal(sig syscall.Signal) {
	s.recordDeliveryByOthers(sig, proctree.WholeJob)
	receivedAt, received := s.redlockReceivedAt[sig]
	redlockGotItToo := received && s.now()-receivedAt < sentTogetherWindow
	if signals.IsTerminating(sig) && !redlockGotItToo {
		s.onlySupervisorReceivedAt[sig] = s.now()
	}
}

// handleTick advances all countdowns and forwards the signals that are due. It also checks the signals that
// only the supervisor has received. If redlock has still not reported one after sentTogetherWindow, that signal
// is handled as if redlock had received it.
func (s *supervisor) handleTick() {
	s.lateSignalTicksLeft = max(s.lateSignalTicksLeft-1, 0)
	for sig := range s.ticksUntilForward {
		s.ticksUntilForward[sig]--
		if s.ticksUntilForward[sig] == 0 {
			delete(s.ticksUntilForward, sig)
			s.forward(sig)
		}
	}
	for sig, receivedAt := range s.onlySupervisorReceivedAt {
		if s.now()-receivedAt >= sentTogetherWindow {
			s.handleRedlockSignal(sig)
		}
	}
}

// forward sends a terminating signal to the processes in the forwardingScope that have not received it directly.
//
// SIGHUP, and a signal that was sent to the process group such as Ctrl-C, go only to the job's process group
// and to the command itself. Other processes that have left the group do not get them. A program may keep
// running after those signals, and may have moved its children out of the group to shield them.
func (s *supervisor) forward(sig syscall.Signal) {
	alreadyReached := s.partsSignalledByOthers(sig)
	targets := proctree.WholeJob
	if !signals.RequestsStop(sig) || alreadyReached == proctree.OriginalGroup {
		targets = proctree.GroupAndCommand
	}
	recipients := targets & s.forwardingScope()
	s.processes.Signal(sig, recipients&^alreadyReached)
	// Processes outside the scope are resumed too, because the command may wait for them to finish.
	s.processes.Signal(signals.Continue, targets|alreadyReached)
	if signals.RequestsStop(sig) && s.phase == phaseRunning {
		s.outcome.StopDelivered = true
	}
	s.lastForwarded = sig
	s.lastForwardRecipients = recipients | alreadyReached
	if sig == syscall.SIGTERM {
		s.sigtermRecipients |= s.lastForwardRecipients
	}
}

// forwardingScope returns the part of the job to which signals may be forwarded.
func (s *supervisor) forwardingScope() proctree.Part {
	if s.spec.ForwardToCommandOnly {
		return proctree.CommandOnly
	}
	return proctree.WholeJob
}

// recordDeliveryByOthers records that a sender other than the supervisor has signalled a part of the job.
func (s *supervisor) recordDeliveryByOthers(sig syscall.Signal, parts proctree.Part) {
	if signals.RequestsStop(sig) {
		s.outcome.StopDelivered = true
	}
	s.lastDeliveryByOthers[sig] = signalDelivery{at: s.now(), parts: parts | s.partsSignalledByOthers(sig)}
}

// partsSignalledByOthers returns which processes of the job have recently received sig from a sender other than the
// supervisor. Deliveries older than sentTogetherWindow do not count.
func (s *supervisor) partsSignalledByOthers(sig syscall.Signal) proctree.Part {
	last := s.lastDeliveryByOthers[sig]
	if s.now()-last.at >= sentTogetherWindow {
		return 0
	}
	return last.parts
}
