package supervisor

import (
	"strconv"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
)

// This file decides how long the processes of a stopping job may clean up.
//
// The grace period is short because it must fit into a lock that is no longer renewed. That reason does not apply
// after SIGTERM. A shell dies of that signal immediately, while the program that it ran may still be saving its state
// under a healthy lock. So the remaining processes then get the longer Spec.GraceAfterSIGTERM.

// maxListedPIDs is how many process IDs a notice lists.
const maxListedPIDs = 5

// currentGrace returns how long the job may stay in phaseStopping. If a lost lock or a second signal shortens that
// time, it may be over already. The job is then killed immediately, because it has had the usual grace period.
func (s *supervisor) currentGrace() time.Duration {
	_, reachedRedlock := s.redlockReceivedAt[syscall.SIGTERM]
	_, reachedJob := s.lastDeliveryByOthers[syscall.SIGTERM]
	wasSentSIGTERM := reachedRedlock || reachedJob
	if !wasSentSIGTERM || s.lockLost || s.stopWasRepeated {
		return s.spec.Grace
	}
	return max(s.spec.Grace, s.spec.GraceAfterSIGTERM)
}

// recordStopRequest records that redlock has received a signal that asks the job to stop. Signals in quick succession
// count as one request, because timeout(1), for example, sends each signal twice.
func (s *supervisor) recordStopRequest() {
	s.outcome.StopRequested = true
	if s.firstStopRequestAt == nil {
		s.firstStopRequestAt = new(s.now())
	}
	s.stopWasRepeated = s.now()-*s.firstStopRequestAt >= sentTogetherWindow
}

// announceLongCleanup tells the user, once, why redlock is still running after the usual grace period.
func (s *supervisor) announceLongCleanup() {
	isOvertime := s.currentGrace() > s.spec.Grace && s.now() >= s.phaseBegan+s.spec.Grace
	if !isOvertime || s.announcedLongCleanup {
		return
	}
	s.announcedLongCleanup = true
	s.notify("the command has exited; holding the lock for up to %v while its child processes stop%s; "+
		"send SIGTERM again or press Ctrl-C to kill them", s.currentGrace(), describePIDs(s.processes.PIDs()))
}

// announceKill tells the user that the processes which the command has left behind are being killed.
func (s *supervisor) announceKill() {
	if s.announcedLongCleanup {
		s.notify("child processes are still running after %v; killing them", (s.now() - s.phaseBegan).Round(time.Second))
		return
	}
	s.notify("child processes are still running after the %s grace period; killing them", s.spec.Grace)
}

// describePIDs returns a text such as " (PID 12, 13)", or "" if no process ID is known.
func describePIDs(pids []int) string {
	if len(pids) == 0 {
		return ""
	}
	return " (PID " + excerpt.List(pids, maxListedPIDs, strconv.Itoa) + ")"
}
