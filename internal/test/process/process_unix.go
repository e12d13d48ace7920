//go:build unix

package process

import (
	"os"
	"syscall"
)

// Supported is true on the operating systems that have the signals that a Server needs.
const Supported = true

func stopProcess(p *os.Process) error     { return p.Signal(syscall.SIGSTOP) }
func continueProcess(p *os.Process) error { return p.Signal(syscall.SIGCONT) }
