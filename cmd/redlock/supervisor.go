package main

import (
	"fmt"
	"os"
	"syscall"
	"time"
)

// jobPart is a set of the processes of a job.
type jobPart uint8

const (
	jobGroup        jobPart = 1 << iota // those in the process group in which the command was started
	detachedCommand                     // the command, if it has left that group
	detachedOthers                      // all others that have left it
	commandOnly                         // the command, in whichever group; it is not combined with the others

	groupAndCommand = jobGroup | detachedCommand
	wholeJob        = groupAndCommand | detachedOthers
)

// jobState is what the system knows of a job.
type jobState struct {
	running      bool // some process of it exists
	commandEnded bool
	status       int            // of a command that has ended
	endedBy      syscall.Signal // 0 if the command has exited
}

// jobProcesses are the processes of a job, as far as the system can tell them from others.
type jobProcesses interface {
	// changed is ready when poll may have something new.
	changed() <-chan os.Signal
	poll() jobState
	signal(syscall.Signal, jobPart)
	// kill sends SIGKILL to the whole job. It may miss a process that is being started.
	kill()
}

// supervisor starts a job, passes signals on to it, and ends it before its locks end.
//
// redlock holds the locks, and tells the supervisor each new Until. The supervisor needs
// nothing else from it: without a new Until, the job gets SIGTERM a grace before the last one,
// and SIGKILL shortly before it. A lock that is renewed never gets that close to its end. On Linux
// the supervisor is a process of its own, so this works while redlock is stopped or dead.
// Elsewhere it is a goroutine of redlock.
//
// A job is in one of these phases:
//
//   - running: the command runs.
//   - settling: the command has ended and has left processes behind. If it ended by itself they
//     go on, and the supervisor is done. But a shell that is signalled ends at once, maybe before
//     the signal reaches redlock, so the supervisor waits for signalSpread before it decides.
//   - stopping: the job was asked to end, and has its grace to clean up under the locks.
//   - killing: the job is killed again and again, until nothing is left of it.
type supervisor struct {
	spec    jobSpec
	procs   jobProcesses
	clock   func() time.Duration
	notices chan<- string

	phase      jobPhase
	phaseBegan time.Duration
	until      time.Duration
	lockLost   bool
	outcome    jobOutcome

	settleSteps int                              // those that are left of the phase settling
	pending     map[syscall.Signal]int           // the steps that are left until each is passed on
	witnessed   map[syscall.Signal]delivery      // signals that reached the job without the supervisor
	received    map[syscall.Signal]time.Duration // when redlock last reported each
	unmatched   map[syscall.Signal]time.Duration // when the supervisor got one that redlock has not reported
	lastPassed  syscall.Signal
	informed    jobPart // those that have had lastPassed
	terminated  jobPart // those that have had their SIGTERM
}

type jobPhase uint8

const (
	jobRunning jobPhase = iota
	jobSettling
	jobStopping
	jobKilling
)

func newSupervisor(spec jobSpec, notices chan<- string) *supervisor {
	return &supervisor{
		spec:      spec,
		clock:     bootClock,
		notices:   notices,
		until:     spec.Until,
		pending:   map[syscall.Signal]int{},
		witnessed: map[syscall.Signal]delivery{},
		received:  map[syscall.Signal]time.Duration{},
		unmatched: map[syscall.Signal]time.Duration{},
	}
}

// start starts the command. If it returns false, s.outcome says why it has not.
func (s *supervisor) start(finder processFinder) bool {
	if s.clock() >= s.terminateAt() {
		s.outcome.Expired = true
		return false
	}
	procs, err := startProcesses(s.spec, finder, s.notify)
	if err != nil {
		s.outcome = startFailure(err)
		return false
	}
	s.procs = procs
	s.outcome.Started = true
	return true
}

// run supervises a job that was started, and completes s.outcome. The end of orders means that redlock
// is dead. ownSignals are those that the supervisor receives, if it is a process of its own.
func (s *supervisor) run(orders <-chan jobOrder, ownSignals <-chan os.Signal, wake *alarm) {
	ticker := time.NewTicker(signalSpread / spreadSteps)
	defer ticker.Stop()
	var steps <-chan time.Time // It is nil while nothing is counted, so that a job that runs costs nothing.
	for {
		state := s.procs.poll()
		if !state.running || s.advance(state) {
			s.outcome.Status = state.status
			return
		}
		if s.counts() && steps == nil {
			ticker.Reset(signalSpread / spreadSteps)
		}
		steps = when(s.counts(), ticker.C, nil)
		wake.set(s.nextDeadline(), s.clock())
		select {
		case order, open := <-orders:
			if open {
				s.obey(order)
			} else {
				orders = nil
				s.enter(jobKilling)
			}
		case received := <-ownSignals:
			s.receiveOwn(received.(syscall.Signal))
		case <-steps:
			s.step()
		case <-s.procs.changed():
		case <-wake.rings:
		}
	}
}

// counts reports whether step has something to do. In the phase stopping each step also
// looks for the end of processes that are not children, of which no signal tells.
func (s *supervisor) counts() bool {
	return len(s.pending) > 0 || len(s.unmatched) > 0 || s.phase == jobSettling || s.phase == jobStopping
}

// advance moves the job to the phase that is due. It returns true if what is left of the job may go on.
func (s *supervisor) advance(state jobState) (done bool) {
	if !s.lockLost && s.clock() >= s.terminateAt() {
		s.outcome.Expired = true
		s.abort()
	}
	if s.phase == jobRunning && state.commandEnded {
		s.enter(jobSettling)
		s.settleSteps = spreadSteps
	}
	if s.phase == jobSettling && s.settleSteps == 0 && len(s.pending) == 0 {
		if s.witnessedBy(syscall.SIGTERM) != 0 || s.witnessedBy(syscall.SIGINT) != 0 {
			s.outcome.StopRequested = true
		}
		if state.endedBy == 0 && !s.outcome.StopRequested {
			return true
		}
		s.stopLeftovers(state.endedBy)
	}
	if s.phase == jobStopping && s.clock() >= s.phaseBegan+s.spec.Grace/2 {
		s.terminate(wholeJob) // What a script has started with & ignores SIGINT.
	}
	if s.phase == jobStopping && s.clock() >= s.killAt() {
		s.enter(jobKilling)
		if state.commandEnded {
			s.notify("what the command had started goes on after the grace of %s, and is killed", s.spec.Grace)
		}
	}
	if s.phase == jobKilling {
		s.procs.kill()
	}
	return false
}

// enter begins a phase, unless the job has got that far.
func (s *supervisor) enter(phase jobPhase) {
	if phase > s.phase {
		s.phase = phase
		s.phaseBegan = s.clock()
	}
}

// terminateAt is when the job is asked to end unless the locks are renewed.
func (s *supervisor) terminateAt() time.Duration {
	return s.until - max(s.spec.Grace, s.spec.KillMargin)
}

// killAt is the end of the phase stopping.
func (s *supervisor) killAt() time.Duration {
	return min(s.phaseBegan+s.spec.Grace, s.until-s.spec.KillMargin)
}

// nextDeadline is when advance has something to do even if nothing happens.
func (s *supervisor) nextDeadline() time.Duration {
	switch s.phase {
	case jobStopping:
		return s.killAt()
	case jobKilling:
		return s.clock() + killPause(s.clock()-s.phaseBegan)
	}
	return s.terminateAt()
}

// killPause is the time between two attempts to kill a job. It grows, since a process of
// another user may stay for hours.
func killPause(elapsed time.Duration) time.Duration {
	return min(max(elapsed/10, time.Millisecond), time.Second)
}

func (s *supervisor) obey(order jobOrder) {
	s.until = max(s.until, order.Until)
	if order.GroupSignal != 0 {
		s.witness(order.GroupSignal, jobGroup)
	}
	if order.Signal != 0 {
		s.receive(order.Signal)
	}
	if order.LockLost {
		s.abort()
	}
}

// abort ends a job whose locks are lost, or about to be. A renewal that succeeds later does not help.
func (s *supervisor) abort() {
	s.lockLost = true
	clear(s.pending)
	s.enter(jobStopping)
	// After a suspension of the machine the time may be up, and the job must not even clean up.
	if s.clock() < s.until {
		s.terminate(wholeJob)
	} else {
		s.enter(jobKilling)
	}
}

// stopLeftovers begins to end what a command has left behind that did not end by itself.
func (s *supervisor) stopLeftovers(endedBy syscall.Signal) {
	s.enter(jobStopping)
	// Those that have just had a signal are cleaning up, and get half of the grace before another.
	informed := s.informed
	if endedBy != 0 && endedBy != s.lastPassed {
		informed = 0 // The last signal did not end the command, so it is not why the job ends.
	}
	informed |= s.witnessedBy(endedBy) | s.witnessedBy(syscall.SIGINT)
	s.terminate(wholeJob &^ informed)
}

// notify has redlock tell the user. If too many notices wait for that, this one is dropped.
func (s *supervisor) notify(format string, args ...any) {
	offer(s.notices, fmt.Sprintf(format, args...))
}
