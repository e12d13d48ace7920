// Package child starts a copy of this program for a part of the suite that needs its own process. Parent and child
// exchange gob messages over the child's standard input and output.
package child

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// partEnv is the environment variable that tells a child which part of the suite to run.
const partEnv = "REDLOCK_CHAOS_PART"

// Conn is one end of the connection between a parent and its child.
type Conn struct {
	*gob.Encoder
	*gob.Decoder
}

// Process is the parent's handle on a child.
type Process struct {
	Conn
	*exec.Cmd
	// Input is the child's standard input. Closing it asks the child to exit.
	Input io.Closer
	// StderrOutput collects the child's standard error. Read it only after Wait.
	StderrOutput bytes.Buffer
}

// Start starts a child for a part, with additional environment variables. It returns when the child has called
// ConnectToParent.
func Start(part string, env ...string) (*Process, error) {
	// A child that does not call ConnectToParent runs the parent's code, and would start children recursively.
	if os.Getenv(partEnv) != "" {
		return nil, errors.New("chaos: chaos.Main must be called at the start of main or TestMain")
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &Process{Cmd: exec.Command(self)}
	p.Env = append(os.Environ(), env...)
	p.Env = append(p.Env, partEnv+"="+part)
	p.Stderr = &p.StderrOutput
	in, inErr := p.StdinPipe()
	out, outErr := p.StdoutPipe()
	if err := errors.Join(inErr, outErr, p.Cmd.Start()); err != nil {
		return nil, err
	}
	p.Conn = Conn{gob.NewEncoder(in), gob.NewDecoder(out)}
	p.Input = in
	if err := p.Decode(&part); err != nil {
		_ = p.Process.Kill()
		err = errors.Join(err, p.Wait())
		return nil, fmt.Errorf("chaos: the child process did not reach chaos.Main (call it at the start of main or TestMain): %w\n%.2000s", err, &p.StderrOutput)
	}
	return p, nil
}

// Stop asks the child to exit, and waits until it has.
func (p *Process) Stop() error {
	_ = p.Input.Close()
	return p.Wait()
}

// ConnectToParent tells the parent that the child is ready, and returns the connection to the parent. It does nothing
// and returns false unless this process was started for the given part.
func ConnectToParent(part string) (Conn, bool) {
	if os.Getenv(partEnv) != part {
		return Conn{}, false
	}
	// A terminal, timeout(1) and systemd signal all processes of a run. Only the parent may stop a child, because it
	// would report any other exit as a crash.
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	conn := Conn{gob.NewEncoder(os.Stdout), gob.NewDecoder(os.Stdin)}
	os.Stdout = os.Stderr // Printed text must not corrupt the gob stream.
	_ = conn.Encode(part) // If the parent is gone, the next read fails.
	return conn, true
}
