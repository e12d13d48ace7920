//go:build !unix

package proctree

import (
	"os"
	"os/exec"
	"syscall"
)

// singleProcess is the Tree on systems other than Unix. It contains only the command, because the
// command's descendants cannot be told from other processes there.
type singleProcess struct {
	cmd *exec.Cmd
	// ended is closed when the command has ended.
	ended chan os.Signal
}

// FindCommand returns the path of the file that runs for a name, or the reason why there is none.
func FindCommand(name string) (path string, err error) { return exec.LookPath(name) }

// Start starts the command with the standard streams of this process.
func Start(config Config) (Tree, error) {
	cmd := config.command()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &singleProcess{cmd: cmd, ended: make(chan os.Signal)}
	go func() {
		_ = cmd.Wait() // Poll reads the result from cmd.ProcessState.
		close(p.ended)
	}()
	return p, nil
}

func (p *singleProcess) Changed() <-chan os.Signal { return p.ended }

func (p *singleProcess) Poll() State {
	select {
	case <-p.ended:
		return State{CommandEnded: true, ExitStatus: p.cmd.ProcessState.ExitCode()}
	default:
		return State{Running: true}
	}
}

func (p *singleProcess) PIDs() []int { return []int{p.cmd.Process.Pid} }

// Signal does nothing, because these systems have no way to ask a process to end.
func (p *singleProcess) Signal(syscall.Signal, Part) {}

func (p *singleProcess) Kill() { _ = p.cmd.Process.Kill() }

// Recipients selects no process, because these systems have no signals to forward.
func Recipients(syscall.Signal, bool, Part) Part { return 0 }
