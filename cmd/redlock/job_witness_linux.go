package main

import (
	"io"
	"os"
	"runtime"
	"syscall"
)

// witness is a process in the group that redlock shares with a job in the foreground of a
// terminal. It only reports the signals that it receives.
//
// A process cannot tell whether a signal was sent to it alone or to its group. But redlock must
// pass on "kill -INT pid", and must not pass on Ctrl-C, which the job has got already. The
// supervisor cannot tell either, since it has to stay outside of that group.
//
// The methods do nothing on a nil witness.
type witness struct {
	process *os.Process
	signals chan syscall.Signal
}

// startWitness returns nil if it cannot start one. The job is as safe without.
func startWitness() *witness {
	runtime.LockOSThread() // The kernel kills the witness when the thread that started it ends.
	cmd := helperCommand(witnessName)
	dieWithParent(cmd.SysProcAttr)
	reports, err := cmd.StdoutPipe()
	if err != nil {
		return nil
	}
	if err := cmd.Start(); err != nil {
		return nil
	}
	var number [1]byte
	if _, err := reports.Read(number[:]); err != nil { // It is ready.
		return nil
	}
	w := &witness{process: cmd.Process, signals: make(chan syscall.Signal, 16)}
	go w.read(reports)
	return w
}

func (w *witness) read(reports io.ReadCloser) {
	defer reports.Close()
	var number [1]byte
	for {
		if _, err := reports.Read(number[:]); err != nil {
			return
		}
		offer(w.signals, syscall.Signal(number[0]))
	}
}

// forget discards the signals so far. A job that has yet to start has not got them.
func (w *witness) forget() {
	if w != nil {
		drain(w.signals)
	}
}

func (w *witness) stop() {
	if w != nil {
		_ = w.process.Kill()
		_, _ = w.process.Wait() // It fails if the reaper of redlock was quicker.
	}
}

// runWitness is the main function of a witness. It writes a zero, and then a byte for each signal.
func runWitness() {
	signals := make(chan os.Signal, 16)
	listen(signals)
	for number := syscall.Signal(0); ; {
		if _, err := os.Stdout.Write([]byte{byte(number)}); err != nil {
			return
		}
		number = (<-signals).(syscall.Signal)
	}
}
