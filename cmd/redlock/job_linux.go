package main

import (
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"
)

// These are the names under which exec starts this program again. They have nothing of
// "redlock" in them, so that pkill by that name does not reach them.
const (
	supervisorName = "job-supervisor"
	witnessName    = "job-witness"
)

// runIfHelper does not return if this process was started as a supervisor or a witness.
func runIfHelper() {
	var helper func()
	switch os.Args[0] {
	case supervisorName:
		helper = runSupervisor
	case witnessName:
		helper = runWitness
	default:
		return
	}
	_ = os.WriteFile("/proc/self/comm", []byte(os.Args[0]), 0) // Otherwise ps and top show "exe".
	helper()
	os.Exit(0)
}

// helperCommand starts this program again, even if its file was replaced.
func helperCommand(args ...string) *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: args, SysProcAttr: &syscall.SysProcAttr{}}
}

// adoptOrphans makes this process the parent of its descendants whose own parents end.
func adoptOrphans() {
	const setChildSubreaper = 36 // PR_SET_CHILD_SUBREAPER
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0)
}

func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// supervisorProcess is a supervisor in a process of its own, as redlock sees it.
type supervisorProcess struct {
	job     *job
	socket  *os.File
	reports *gob.Decoder
	ready   atomic.Bool // it has sent its first report
	ended   chan syscall.WaitStatus
	witness *witness // is nil if the job has a process group of its own
	orphans procfs   // finds the job should the supervisor be killed
}

// supervise starts the supervisor, and has it start the job. It starts no job, and returns the
// signal, if one that ends a program comes first.
func (j *job) supervise() (supervision, syscall.Signal) {
	adoptOrphans()
	if !hasProcfs() {
		return j.superviseInProcess(), 0
	}
	p := &supervisorProcess{job: j, ended: make(chan syscall.WaitStatus, 1)}
	if !j.spec.OwnGroup {
		p.witness = startWitness()
	}
	// redlock may have children that are not of the job, as after "helper & exec redlock …".
	spared := map[int]bool{}
	for _, process := range p.orphans.descendants() {
		spared[process.pid] = true
	}
	p.orphans.spared = spared

	endedBy, err := p.start()
	p.witness.forget()
	if n := cmp.Or(j.pendingEnd(), endedBy); n != 0 {
		p.witness.stop()
		if err == nil {
			_ = p.socket.Close() // The supervisor exits at that.
			<-p.ended
		}
		return supervision{}, n
	}
	if err != nil {
		p.witness.stop()
		offer(j.notices, fmt.Sprintf("cannot start the %s process (%v): the job can outlive its lock if redlock is stopped or killed", supervisorName, err))
		return j.superviseInProcess(), 0
	}
	return p.startJob(), 0
}

// pendingEnd takes a signal that ends a program from those that redlock has received, or returns 0.
// Other signals stay, for the job.
func (j *job) pendingEnd() syscall.Signal {
	for range len(j.signals) {
		received := <-j.signals
		if ends(received) {
			return received.(syscall.Signal)
		}
		offer(j.signals, received)
	}
	return 0
}

// startJob sends the job to a supervisor that is ready.
func (p *supervisorProcess) startJob() supervision {
	// A message fails only if the supervisor has ended, and await deals with that.
	orders := gob.NewEncoder(p.socket)
	p.job.spec.Until = p.job.until()
	_ = orders.Encode(p.job.spec)

	outcome := make(chan jobOutcome, 1)
	go func() { outcome <- p.await() }()
	link := supervision{send: func(order jobOrder) { _ = orders.Encode(order) }, outcome: outcome}
	if p.witness != nil {
		link.groupSignals = p.witness.signals
	}
	return link
}

// start returns when the supervisor is ready, or has failed. Until it is ready, a signal such as
// Ctrl-C ends it like any program, and that signal is returned with the error.
func (p *supervisorProcess) start() (endedBy syscall.Signal, err error) {
	if err := p.spawn(); err != nil {
		_ = p.socket.Close()
		return 0, err
	}
	if p.reports.Decode(new(jobReport)) == nil {
		p.ready.Store(true)
		return 0, nil
	}
	_ = p.socket.Close()
	status := <-p.ended
	if !status.Signaled() {
		return 0, fmt.Errorf("it has ended with status %d", status.ExitStatus())
	}
	if ends(status.Signal()) {
		endedBy = status.Signal()
	}
	return endedBy, errors.New(status.Signal().String())
}

func (p *supervisorProcess) spawn() error {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	p.socket = os.NewFile(uintptr(ends[0]), "supervisor")
	p.reports = gob.NewDecoder(p.socket)
	defer syscall.Close(ends[1])
	// A duplicate stays open across exec, under a number that was free. ExtraFiles would take
	// number 3, which the caller of redlock may have opened for the job.
	inherited, err := syscall.Dup(ends[1])
	if err != nil {
		return err
	}
	defer syscall.Close(inherited)

	cmd := helperCommand(supervisorName, strconv.Itoa(inherited))
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr.Setpgid = p.job.spec.OwnGroup // Otherwise it leaves our group after the start of the job.
	if err := cmd.Start(); err != nil {
		return err
	}
	go p.reap(cmd.Process.Pid)
	return nil
}

// reap collects all children of redlock, also the orphans that it adopts. It continues the
// supervisor whenever somebody stops it.
func (p *supervisorProcess) reap(supervisor int) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WUNTRACED, nil)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return
		case pid != supervisor:
		case status.Stopped():
			_ = syscall.Kill(supervisor, syscall.SIGCONT)
		case !p.ready.Load():
			p.ended <- status
			return // superviseInProcess may take over, and must get the status of the command.
		default:
			p.ended <- status
			supervisor = 0
		}
	}
}

// await reads the reports of the supervisor until the job is over.
func (p *supervisorProcess) await() jobOutcome {
	defer p.socket.Close()
	defer p.witness.stop()
	for {
		var report jobReport
		if err := p.reports.Decode(&report); err != nil {
			return p.killOrphans()
		}
		if report.Outcome != nil {
			<-p.ended // Otherwise it may stay as a zombie below an init that reaps nothing.
			return *report.Outcome
		}
		offer(p.job.notices, report.Notice)
	}
}

// killOrphans ends the job of a supervisor that has died, since nothing would end it if redlock
// were stopped. The kernel has killed the command, and has made the rest children of redlock.
func (p *supervisorProcess) killOrphans() jobOutcome {
	<-p.ended
	offer(p.job.notices, "the "+supervisorName+" process has died, and the job is killed")
	began := time.Now()
	for p.killOnce() {
		time.Sleep(killPause(time.Since(began)))
	}
	return jobOutcome{Started: true, Status: signalStatus(syscall.SIGKILL), StopRequested: true}
}

// killOnce kills the orphans that it finds, and reports whether there were any.
func (p *supervisorProcess) killOnce() (found bool) {
	for _, pid := range p.orphans.children() {
		found = true
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	for _, process := range p.orphans.descendants() {
		found = true
		_ = syscall.Kill(process.pid, syscall.SIGKILL)
	}
	return found
}
