package main

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

// job is the command and all that it starts, as redlock sees it. A supervisor runs the job.
// redlock tells the supervisor how long the locks last, and which signals redlock receives.
type job struct {
	spec    jobSpec
	held    locks
	signals chan os.Signal  // those that redlock receives
	renewed <-chan struct{} // is ready after a renewal
	notices chan<- string   // takes lines for the user
}

// supervision is the connection to a supervisor.
type supervision struct {
	// send returns when the order will be carried out even if redlock is stopped.
	send    func(jobOrder)
	outcome <-chan jobOutcome
	// groupSignals are those that were sent to the process group of redlock. It is nil if that cannot be told.
	groupSignals <-chan syscall.Signal
}

// run has a supervisor run the job, and returns when that is over.
func (j *job) run() jobOutcome {
	// In the foreground of a terminal the job stays in our process group. In one of its own it
	// could not read, and Ctrl-C and Ctrl-Z have to reach the rest of a pipeline or script too.
	j.spec.OwnGroup = !foreground()
	if j.spec.OwnGroup {
		listenForJobControl(j.signals)
	}
	link, interruption := j.supervise()
	if interruption != 0 {
		return jobOutcome{Status: signalStatus(interruption), StopRequested: true}
	}
	lost, stop := j.held.watch()
	defer stop()
	stopRequested := false
	for {
		select {
		case outcome := <-link.outcome:
			outcome.StopRequested = outcome.StopRequested || stopRequested
			return outcome
		case <-j.renewed:
			link.send(jobOrder{Until: j.until()})
		case <-lost:
			lost = nil
			link.send(jobOrder{LockLost: true})
		case n := <-link.groupSignals:
			link.send(jobOrder{GroupSignal: n})
		case received := <-j.signals:
			stopRequested = stopRequested || requestsStop(received)
			j.forward(received.(syscall.Signal), link)
		}
	}
}

// forward tells the supervisor of a signal.
func (j *job) forward(n syscall.Signal, link supervision) {
	if n == continueSignal && j.held.lost() != nil {
		return // The job is ended first.
	}
	order := jobOrder{Signal: n}
	if link.groupSignals == nil && !j.spec.OwnGroup && (n == syscall.SIGINT || n == syscall.SIGQUIT) {
		order.GroupSignal = n // It was most likely typed.
	}
	link.send(order)
	suspendAfter(n)
}

// until is when the first of the locks ends unless it is renewed, on bootClock. For a lock that
// is lost it is in the past. The supervisor keeps the latest time that it was told, so that the
// job of a lock that is lost early still has its grace.
func (j *job) until() time.Duration {
	// The clock is read first, so that a pause between the two readings gives a time that is too early.
	now := bootClock()
	return now + time.Until(j.held.next().Until())
}

// superviseInProcess runs the supervisor as a goroutine. It is stopped and killed with redlock,
// and knows only the process group of the job.
func (j *job) superviseInProcess() supervision {
	j.spec.Until = j.until()
	orders := make(chan jobOrder)
	outcome := make(chan jobOutcome, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // Linux kills the command when the thread that started it ends.
		s := newSupervisor(j.spec, j.notices)
		if s.start(nil) {
			s.run(orders, nil, newAlarm())
		}
		outcome <- s.outcome
	}()
	send := func(order jobOrder) {
		// The supervisor takes the empty order when it has carried out the one before.
		for _, next := range []jobOrder{order, {}} {
			select {
			case orders <- next:
			case <-done:
			}
		}
	}
	return supervision{send: send, outcome: outcome}
}

// processFinder finds the descendants of a supervisor, whatever their process group.
type processFinder interface {
	descendants() []descendant
	// children is much quicker than descendants. It may find none.
	children() []int
}

type descendant struct{ pid, parent, group int }

// notifyUnlessIgnored is signal.Notify for those that were not ignored when this program began.
// The others (nohup, a script's background) stay ignored, for the command too.
func notifyUnlessIgnored(signals chan<- os.Signal, wanted ...os.Signal) {
	for _, s := range wanted {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
}
