package job

import (
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
	"github.com/quorumlock/redlock/cmd/redlock/internal/supervisor"
)

// supervisorProcess is redlock's handle on a supervisor that runs as a separate process.
type supervisorProcess struct {
	job *Job
	// socket is redlock's end of the connection to the supervisor.
	socket *os.File
	// reports decodes the messages that the supervisor writes to the socket.
	reports *gob.Decoder
	// ready is set once the supervisor has sent its first report.
	ready atomic.Bool
	// exited receives the supervisor's wait status when the process has ended.
	exited chan syscall.WaitStatus
	// listener is the helper process that detects signals sent to redlock's whole process group. It is nil if
	// the job has a group of its own, or if the helper could not be started.
	listener *listener
	// orphanFinder finds the processes of the job if the supervisor is killed.
	orphanFinder proctree.Procfs
}

// startSupervisor starts a supervisor and has it start the job. If a terminating signal arrives first,
// startSupervisor starts no job and returns that signal.
func (j *Job) startSupervisor() (link supervisorLink, interruptedBy syscall.Signal) {
	proctree.AdoptOrphans()
	if !proctree.HasProcfs() {
		return j.startSupervisorGoroutine(), 0
	}
	p := &supervisorProcess{job: j, exited: make(chan syscall.WaitStatus, 1)}
	if !j.Spec.OwnGroup {
		p.listener = startListener()
	}
	// redlock may already have children that do not belong to the job, as after "helper & exec redlock …".
	unrelated := map[int]bool{}
	for _, process := range p.orphanFinder.Descendants() {
		unrelated[process.PID] = true
	}
	p.orphanFinder.Excluded = unrelated

	supervisorEndedBy, err := p.startAndAwaitReady()
	p.listener.discardSignals()
	interruptedBy = cmp.Or(j.takeTerminatingSignal(), supervisorEndedBy)
	if interruptedBy != 0 {
		p.listener.stop()
		if err == nil {
			_ = p.socket.Close() // The supervisor exits when its socket is closed.
			<-p.exited
		}
		return supervisorLink{}, interruptedBy
	}
	if err != nil {
		p.listener.stop()
		chans.TrySend(j.Notices, fmt.Sprintf("cannot start the %s process (%v): "+
			"the job can outlive its lock if redlock is suspended or killed", supervisorName, err))
		return j.startSupervisorGoroutine(), 0
	}
	return p.startJob(), 0
}

// takeTerminatingSignal removes and returns a terminating signal that waits in j.Signals, or returns 0
// if there is none. Other signals stay in the channel, to be forwarded to the job.
func (j *Job) takeTerminatingSignal() syscall.Signal {
	for range len(j.Signals) {
		sig := <-j.Signals
		if signals.IsTerminating(sig) {
			return sig.(syscall.Signal)
		}
		chans.TrySend(j.Signals, sig)
	}
	return 0
}

// startAndAwaitReady starts the supervisor process, and returns when the supervisor is ready or has failed. A
// supervisor that is not yet ready catches no signals, so Ctrl-C may end it. If a terminating signal has
// ended it, that signal is returned together with the error.
func (p *supervisorProcess) startAndAwaitReady() (endedBy syscall.Signal, err error) {
	if err := p.spawn(); err != nil {
		_ = p.socket.Close()
		return 0, err
	}
	if err := p.reports.Decode(new(supervisor.Report)); err == nil {
		p.ready.Store(true)
		return 0, nil
	}
	_ = p.socket.Close()
	status := <-p.exited
	if !status.Signaled() {
		return 0, fmt.Errorf("process exited with status %d", status.ExitStatus())
	}
	if signals.IsTerminating(status.Signal()) {
		endedBy = status.Signal()
	}
	return endedBy, errors.New(status.Signal().String())
}

// spawn creates the socket and starts the supervisor process with the other end of it.
func (p *supervisorProcess) spawn() error {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	p.socket = os.NewFile(uintptr(fds[0]), "supervisor")
	p.reports = gob.NewDecoder(p.socket)
	defer syscall.Close(fds[1])
	// The supervisor inherits the socket as a duplicated descriptor, which stays open across exec and gets an
	// unused number. ExtraFiles would use descriptor 3, which the caller of redlock may have opened for the
	// job.
	inheritedFD, err := syscall.Dup(fds[1])
	if err != nil {
		return err
	}
	defer syscall.Close(inheritedFD)

	cmd := helperCommand(supervisorName, strconv.Itoa(inheritedFD))
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	// A job inherits the supervisor's process group. So if the job must share redlock's group, the supervisor
	// starts in that group, and leaves it after starting the job.
	cmd.SysProcAttr.Setpgid = p.job.Spec.OwnGroup
	if err := cmd.Start(); err != nil {
		return err
	}
	go p.reapChildren(cmd.Process.Pid)
	return nil
}

// startJob sends the job's description to a supervisor that is ready, and returns the link to it.
func (p *supervisorProcess) startJob() supervisorLink {
	// Sending fails only if the supervisor has ended, which awaitOutcome handles.
	encoder := gob.NewEncoder(p.socket)
	p.job.Spec.ValidUntil = p.job.validUntil()
	_ = encoder.Encode(p.job.Spec)

	outcome := make(chan supervisor.Outcome, 1)
	go func() { outcome <- p.awaitOutcome() }()
	link := supervisorLink{
		send:    func(update supervisor.Update) { _ = encoder.Encode(update) },
		outcome: outcome,
	}
	if p.listener != nil {
		link.groupSignals = p.listener.groupSignals
	}
	return link
}

// reapChildren collects all children of redlock that end, including adopted orphans. It also resumes
// the supervisor whenever somebody stops it.
func (p *supervisorProcess) reapChildren(supervisorPID int) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WUNTRACED, nil)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return
		case pid != supervisorPID:
		case status.Stopped():
			_ = syscall.Kill(supervisorPID, syscall.SIGCONT)
		case !p.ready.Load():
			p.exited <- status
			return // A supervisor goroutine may take over, and must be the one to reap the command.
		default:
			p.exited <- status
			supervisorPID = 0
		}
	}
}

// awaitOutcome passes on the supervisor's notices until the job is over, and returns the job's outcome.
func (p *supervisorProcess) awaitOutcome() supervisor.Outcome {
	defer p.socket.Close()
	defer p.listener.stop()
	for {
		var report supervisor.Report
		if err := p.reports.Decode(&report); err != nil {
			return p.killOrphanedJob()
		}
		if report.Outcome != nil {
			// Wait until the supervisor has been reaped. If redlock exited first, the supervisor could remain
			// a zombie, because the init process of a container may never reap it.
			<-p.exited
			return *report.Outcome
		}
		chans.TrySend(p.job.Notices, report.Notice)
	}
}

// killOrphanedJob kills the job after its supervisor has died. Without a supervisor, nothing would end the
// job while redlock is suspended. The kernel has already killed the command itself, and has made redlock the
// parent of those processes of the job that lost their parent.
func (p *supervisorProcess) killOrphanedJob() supervisor.Outcome {
	<-p.exited
	chans.TrySend(p.job.Notices, "the "+supervisorName+" process died; killing the job")
	began := time.Now()
	for p.killVisibleOrphans() {
		time.Sleep(proctree.KillInterval(time.Since(began)))
	}
	return supervisor.Outcome{Started: true, ExitStatus: signals.ExitStatus(syscall.SIGKILL), StopRequested: true}
}

// killVisibleOrphans kills the processes of the job that it can find now, and reports whether it found any.
func (p *supervisorProcess) killVisibleOrphans() (found bool) {
	for _, pid := range p.orphanFinder.Children() {
		found = true
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	for _, process := range p.orphanFinder.Descendants() {
		found = true
		_ = syscall.Kill(process.PID, syscall.SIGKILL)
	}
	return found
}
