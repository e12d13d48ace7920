//go:build !unix

package main

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// continueSignal stands for SIGCONT, which these systems lack.
const continueSignal = syscall.Signal(-1)

// listen has Ctrl-C sent. It reaches the command by the console that it shares with us.
func listen(signals chan<- os.Signal) { signal.Notify(signals, os.Interrupt) }

func listenForJobControl(chan<- os.Signal) {}

func suspendAfter(syscall.Signal) {}

func dieOfInterrupt() {}

func ends(os.Signal) bool { return true }

func targetsOf(syscall.Signal, bool) jobPart { return 0 }

func foreground() bool { return true }

// commandProcess is all that is known of a job: what the command starts cannot be told from others.
type commandProcess struct {
	cmd   *exec.Cmd
	ended chan os.Signal // is closed when the command has ended
}

func startProcesses(spec jobSpec, _ processFinder, _ func(string, ...any)) (jobProcesses, error) {
	cmd := &exec.Cmd{Path: spec.Path, Args: spec.Args, Env: spec.Env, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &commandProcess{cmd: cmd, ended: make(chan os.Signal)}
	go func() {
		_ = cmd.Wait() // The ProcessState has the result.
		close(p.ended)
	}()
	return p, nil
}

func (p *commandProcess) changed() <-chan os.Signal { return p.ended }

func (p *commandProcess) poll() jobState {
	select {
	case <-p.ended:
		return jobState{commandEnded: true, status: p.cmd.ProcessState.ExitCode()}
	default:
		return jobState{running: true}
	}
}

// signal does nothing, since a process cannot be asked to end here.
func (p *commandProcess) signal(syscall.Signal, jobPart) {}

func (p *commandProcess) kill() { _ = p.cmd.Process.Kill() }
