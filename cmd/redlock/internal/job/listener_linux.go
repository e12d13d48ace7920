package job

import (
	"io"
	"os"
	"runtime"
	"syscall"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
)

// listener is a helper process that only reports the signals it receives. It runs in the process group
// that redlock shares with a job in the foreground of a terminal.
//
// A process cannot tell whether a signal was sent to it alone or to its whole group. But redlock needs to
// know: it must forward "kill -INT pid", and must not forward Ctrl-C, which the job has received already. If
// the listener receives the signal too, the signal was sent to the group. The supervisor cannot fill this
// role, because it has to stay outside the group.
//
// The methods discardSignals and stop do nothing on a nil listener.
type listener struct {
	process *os.Process
	// groupSignals carries the signals that the listener has received.
	groupSignals chan syscall.Signal
}

// startListener starts the helper process that reports signals sent to the process group, and waits until it
// is ready. It returns nil on failure. That is not an error, because the locks protect the job without this
// helper too.
func startListener() *listener {
	runtime.LockOSThread() // The kernel kills the listener when the thread that started it ends.
	cmd := helperCommand(listenerName)
	proctree.DieWithParent(cmd.SysProcAttr)
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil
	}
	if err := cmd.Start(); err != nil {
		return nil
	}
	var readyByte [1]byte
	if _, err := output.Read(readyByte[:]); err != nil {
		return nil
	}
	l := &listener{process: cmd.Process, groupSignals: make(chan syscall.Signal, 16)}
	go l.relaySignals(output)
	return l
}

// relaySignals reads signal numbers from the output of the listener process and sends them on l.groupSignals,
// until that process ends.
func (l *listener) relaySignals(output io.ReadCloser) {
	defer output.Close()
	var number [1]byte
	for {
		if _, err := output.Read(number[:]); err != nil {
			return
		}
		chans.TrySend(l.groupSignals, syscall.Signal(number[0]))
	}
}

// discardSignals drops the signals reported so far. They cannot have reached a job that has not started yet.
func (l *listener) discardSignals() {
	if l != nil {
		chans.Drain(l.groupSignals)
	}
}

// stop kills the listener process and waits for its end.
func (l *listener) stop() {
	if l != nil {
		_ = l.process.Kill()
		_, _ = l.process.Wait() // Wait fails harmlessly if reapChildren has collected the listener first.
	}
}

// listenerMain is the main function of a listener process. It writes a zero byte when it is ready, and
// then the number of each signal that it receives, as one byte.
func listenerMain() {
	received := make(chan os.Signal, 16)
	signals.NotifyForwarded(received)
	var number syscall.Signal
	for {
		if _, err := os.Stdout.Write([]byte{byte(number)}); err != nil {
			return
		}
		number = (<-received).(syscall.Signal)
	}
}
