// Package child starts this program again, for a part that needs a process of its own,
// and speaks with it in gob, over its standard input and output.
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

// partEnv says which part a process has.
const partEnv = "REDLOCK_CHAOS_PART"

// Line is one end of the way between a process and its child.
type Line struct {
	*gob.Encoder
	*gob.Decoder
}

// Process is a child, as its parent has it.
type Process struct {
	Line
	*exec.Cmd
	Input io.Closer    // to close it asks the child to end
	Said  bytes.Buffer // its standard error, to be read after Wait
}

// Start returns when the child has taken up its part.
func Start(part string, env ...string) (*Process, error) {
	if os.Getenv(partEnv) != "" { // or there would be no end to them
		return nil, errors.New("chaos: main, or TestMain, has to call chaos.Main first")
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &Process{Cmd: exec.Command(self)}
	p.Env, p.Stderr = append(append(os.Environ(), env...), partEnv+"="+part), &p.Said
	in, inErr := p.StdinPipe()
	out, outErr := p.StdoutPipe()
	if err := errors.Join(inErr, outErr, p.Cmd.Start()); err != nil {
		return nil, err
	}
	p.Line, p.Input = Line{gob.NewEncoder(in), gob.NewDecoder(out)}, in
	if err := p.Decode(&part); err != nil {
		_ = p.Process.Kill()
		err = errors.Join(err, p.Wait())
		return nil, fmt.Errorf("chaos: this program was started again, and did not come to chaos.Main: %w\n%.2000s", err, &p.Said)
	}
	return p, nil
}

// End asks the child to end, and waits for that.
func (p *Process) End() error {
	_ = p.Input.Close()
	return p.Wait()
}

// Is says whether this process was started for a part, and then tells its parent that it is ready.
func Is(part string) (Line, bool) {
	if os.Getenv(partEnv) != part {
		return Line{}, false
	}
	// A terminal, timeout(1) and systemd signal all processes of a run. The parent decides when
	// its children end, or it could not tell their death from a crash.
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	l := Line{gob.NewEncoder(os.Stdout), gob.NewDecoder(os.Stdin)}
	os.Stdout = os.Stderr // for whoever prints
	_ = l.Encode(part)    // if the parent is gone, reading finds out
	return l, true
}
