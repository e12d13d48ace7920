package main

import (
	"os"
	"syscall"
	"time"
)

// This file makes sure that a job gets each signal once, whether it was sent to redlock alone,
// to its process group, or to every process of a service.

const (
	// signalSpread is how long somebody who signals many processes may need to reach them all.
	// It is waited for in spreadSteps steps, so that the wait grows on a busy machine.
	signalSpread = 100 * time.Millisecond
	spreadSteps  = 10

	// signalMemory is how far apart two processes may receive a signal for it to count as one.
	signalMemory = time.Second
)

// delivery says when a signal reached which part of a job.
type delivery struct {
	at    time.Duration
	parts jobPart
}

// terminate sends SIGTERM to those that have not had it: many programs give up their clean-up at the second.
func (s *supervisor) terminate(parts jobPart) {
	s.terminated |= s.witnessedBy(syscall.SIGTERM)
	parts &^= s.terminated
	if parts == 0 {
		return
	}
	s.terminated |= parts
	s.procs.signal(syscall.SIGTERM, parts)
	s.procs.signal(continueSignal, parts) // A process that is stopped does not end.
}

// receive handles a signal that redlock has received. One that ends a program is passed on
// after signalSpread, when it is known whether its sender has signalled the job too.
func (s *supervisor) receive(n syscall.Signal) {
	if !ends(n) {
		s.procs.signal(n, targetsOf(n, s.spec.OwnGroup))
		return
	}
	s.received[n] = s.clock()
	delete(s.unmatched, n)
	if requestsStop(n) {
		s.outcome.StopRequested = true
	}
	_, repeated := s.pending[n] // timeout(1) sends each signal twice.
	if !repeated && s.phase < jobStopping {
		s.pending[n] = spreadSteps
	}
}

// receiveOwn handles a signal that the supervisor has received. If redlock gets it too, the sender
// has signalled every process of a service, and so the job. If not, as after "kill $PPID" in the
// job, step takes it for one to redlock.
func (s *supervisor) receiveOwn(n syscall.Signal) {
	s.witness(n, wholeJob)
	at, reported := s.received[n]
	if ends(n) && (!reported || s.clock()-at >= signalMemory) {
		s.unmatched[n] = s.clock()
	}
}

// requestsStop reports whether a signal asks a job to end. SIGHUP often means: read the settings again.
func requestsStop(n os.Signal) bool { return ends(n) && n != syscall.SIGHUP }

// step counts down the waits for signalSpread, and ends those for signalMemory.
func (s *supervisor) step() {
	s.settleSteps = max(s.settleSteps-1, 0)
	for n := range s.pending {
		s.pending[n]--
		if s.pending[n] == 0 {
			delete(s.pending, n)
			s.pass(n)
		}
	}
	for n, at := range s.unmatched {
		if s.clock()-at >= signalMemory {
			s.receive(n)
		}
	}
}

// pass sends a signal that ends a program to those that have not got it.
//
// Processes outside of the job's group are left out of SIGHUP and of what the group has got, such
// as Ctrl-C. A program may go on after those, and moves its children out to shield them.
func (s *supervisor) pass(n syscall.Signal) {
	reached := s.witnessedBy(n)
	targets := wholeJob
	if !requestsStop(n) || reached == jobGroup {
		targets = groupAndCommand
	}
	s.procs.signal(n, targets&^reached)
	s.procs.signal(continueSignal, targets|reached)
	s.lastPassed = n
	s.informed = targets | reached
	if n == syscall.SIGTERM {
		s.terminated |= s.informed
	}
}

// witness notes that somebody else has sent a signal to a part of the job.
func (s *supervisor) witness(n syscall.Signal, parts jobPart) {
	s.witnessed[n] = delivery{at: s.clock(), parts: parts | s.witnessedBy(n)}
}

// witnessedBy is the part of the job to which somebody else has just sent a signal.
func (s *supervisor) witnessedBy(n syscall.Signal) jobPart {
	last := s.witnessed[n]
	if s.clock()-last.at >= signalMemory {
		return 0
	}
	return last.parts
}
