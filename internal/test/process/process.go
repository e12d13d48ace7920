// Package process runs a real redis-server as a child process, and injects faults into it.
//
// A [Server] keeps its address and its directory across restarts. [Server.Start] launches redis-server and polls
// the port until that very process answers. Stop, Kill, Pause and Resume send SIGTERM, SIGKILL, SIGSTOP and
// SIGCONT.
//
// Two faults need more than a signal:
//
//   - A wrong clock. The server runs under libfaketime, which reads the offset and rate from a file that a
//     [FakeClock] writes.
//   - A power loss. A killed process loses nothing that it has written, because the kernel's page cache survives.
//     So fsyncWatcher observes the server's fsync thread through /proc, and [Server.LosePower] truncates the
//     append-only file (AOF) to its length at the last fsync.
package process

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// serverBinary is the name of the server program, which is looked up on PATH.
const serverBinary = "redis-server"

// busProtectionSetting names the setting with which a server refuses to start in cluster mode without TLS.
const busProtectionSetting = "cluster-bus-port-protected-mode"

// stopTimeout is how long Kubernetes lets a container shut down by default.
const stopTimeout = 30 * time.Second

var (
	// ErrUnsupported indicates that this operating system lacks the signals that a Server needs.
	ErrUnsupported = errors.New("redlocktest: Processes is only supported on Unix; use embedded nodes on this platform")
	// ErrPortTaken indicates that another program listens on the server's port.
	ErrPortTaken = errors.New("port is already in use")
)

// Available reports whether a Server can run here: the system is a Unix, and redis-server is on PATH.
func Available() bool {
	_, err := exec.LookPath(serverBinary)
	return err == nil && Supported
}

// Version returns the first line that redis-server --version prints, or "" if the program cannot be run.
func Version() string {
	out, err := exec.Command(serverBinary, "--version").Output()
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return strings.TrimSpace(line)
}

// Persistence says whether a server keeps an AOF, and when the server fsyncs it. The values are those of the
// Redis setting appendfsync.
type Persistence string

const (
	// NoAOF means that the server keeps no data on disk.
	NoAOF Persistence = "no"
	// FsyncEverySecond means that a background thread of the server fsyncs the AOF once a second.
	FsyncEverySecond Persistence = "everysec"
	// FsyncAlways means that the server fsyncs the AOF before it answers a write.
	FsyncAlways Persistence = "always"
)

// Server is a redis-server that can be killed and started again. Set the exported fields before the first Start.
// Running, Pause, Resume and LosePower need an earlier Start to have succeeded. Dial and Running may be called at
// any time after that; the caller serializes all other calls.
type Server struct {
	// Addr is the host:port on which the server listens.
	Addr string
	// Dir is an existing directory for the server's log, and for a subdirectory with the server's data.
	Dir string
	// Persistence says what the server keeps on disk.
	Persistence Persistence
	// ConfigFile is a configuration file that the server may rewrite, or "". The command line overrides it.
	ConfigFile string
	// ExtraArgs are appended to the command line.
	ExtraArgs []string
	// Password is the password that ConfigFile or ExtraArgs make the server require, or "".
	Password string
	// Clock is the wall clock that the server sees, or nil for the real clock.
	Clock *FakeClock

	// disableBusProtection is true once the server has refused to start because of busProtectionSetting.
	disableBusProtection bool
	// latestChild is the process of the latest Start, which may have exited.
	latestChild atomic.Pointer[childProcess]
	// fsyncWatcher is non-nil while a server with FsyncEverySecond runs, unless the watcher failed to start.
	fsyncWatcher *fsyncWatcher
	// fsyncWatcherErr says why the latest Start could not start an fsyncWatcher.
	fsyncWatcherErr error
}

// childProcess is one run of redis-server, from its launch to its exit.
type childProcess struct {
	*os.Process
	// exited is closed when the process has ended and has been waited for.
	exited chan struct{}
}

func (c *childProcess) hasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

// startChild starts cmd from an OS thread that lives as long as the child does. Linux kills the child when the
// thread that started it ends (see childAttributes), and the Go runtime may end an unlocked thread at any time.
func startChild(cmd *exec.Cmd) (*childProcess, error) {
	cmd.SysProcAttr = childAttributes()
	started := make(chan error)
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		_ = cmd.Wait() // Wait returns immediately if Start has failed.
	}()
	err := <-started
	return &childProcess{Process: cmd.Process, exited: exited}, err
}

func (s *Server) dataDir() string { return filepath.Join(s.Dir, "data") }
func (s *Server) logPath() string { return filepath.Join(s.Dir, "redis.log") }

// buildCommand returns the redis-server command with all its arguments.
func (s *Server) buildCommand() *exec.Cmd {
	host, port, _ := net.SplitHostPort(s.Addr)
	appendOnly := "yes"
	if s.Persistence == NoAOF {
		appendOnly = "no"
	}
	args := []string{
		"--port", port, "--bind", host, "--dir", s.dataDir(),
		"--save", "", "--appendonly", appendOnly, "--appendfsync", string(s.Persistence),
		"--daemonize", "no", "--loglevel", "warning",
	}
	if s.disableBusProtection {
		args = append(args, "--"+busProtectionSetting, "no")
	}
	if s.ConfigFile != "" {
		args = append([]string{s.ConfigFile}, args...)
	}
	return exec.Command(serverBinary, append(args, s.ExtraArgs...)...)
}

// Start launches the server and returns when it answers. If discardData is true, the server starts empty whatever
// its Persistence is.
func (s *Server) Start(discardData bool) error {
	child, err := s.launch(discardData || s.Persistence == NoAOF)
	if err != nil {
		return fmt.Errorf("redlocktest: %s: %w", serverBinary, err)
	}
	s.latestChild.Store(child)
	if err := s.waitForReady(child); err != nil {
		s.Kill()
		// The cluster bus listens on loopback, so it needs no protection. Older servers reject the setting, and the
		// version number does not tell whether a development build needs it, so it is passed only on demand.
		if !s.disableBusProtection && strings.Contains(s.logTail(), busProtectionSetting+" is enabled") {
			s.disableBusProtection = true
			return s.Start(discardData)
		}
		return fmt.Errorf("redlocktest: %s on %s: %w%s", serverBinary, s.Addr, err, s.logTail())
	}
	if s.Persistence == FsyncEverySecond {
		s.fsyncWatcher, s.fsyncWatcherErr = startFsyncWatcher(child.Pid, s.dataDir())
	}
	return nil
}

// launch prepares the server's files and starts the process. With discardData, launch removes the whole data
// directory, including any snapshot that a client made the server save.
func (s *Server) launch(discardData bool) (*childProcess, error) {
	if discardData {
		if err := os.RemoveAll(s.dataDir()); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(s.dataDir(), 0o700); err != nil {
		return nil, err
	}
	logFile, err := os.Create(s.logPath())
	if err != nil {
		return nil, err
	}
	defer logFile.Close() // The child has its own copy of the descriptor.
	cmd := s.buildCommand()
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	if s.Clock != nil {
		if err := s.Clock.prepareForStart(); err != nil {
			return nil, err
		}
		cmd.Env = s.Clock.environment()
	}
	return startChild(cmd)
}

// Stop lets the server save its data and exit, as an operator does. It kills a server that takes longer than
// stopTimeout.
func (s *Server) Stop() {
	child := s.latestChild.Load()
	if child == nil {
		return
	}
	// The signal is repeated, because a server refuses to exit while it writes its first AOF.
	waitUntil(stopTimeout, 50*time.Millisecond, func() bool { return child.Signal(syscall.SIGTERM) != nil })
	s.Kill()
}

// Kill ends the process, even a paused one, and waits until it has exited.
func (s *Server) Kill() {
	child := s.latestChild.Load()
	if child == nil {
		return
	}
	_ = child.Kill()
	<-child.exited
	if s.fsyncWatcher != nil {
		s.fsyncWatcher.close()
		s.fsyncWatcher = nil
	}
	if s.Clock != nil {
		removeFaketimeSharedMemory(child.Pid)
	}
}

// CheckPowerLoss returns an error if LosePower cannot work, because the server's fsyncs cannot be observed.
func (s *Server) CheckPowerLoss() error { return s.fsyncWatcherErr }

// LosePower kills the process, and removes from the AOF what is known not to have been fsynced.
func (s *Server) LosePower() error {
	watcher := s.fsyncWatcher
	if watcher == nil || !s.Running() {
		s.Kill()
		return nil
	}
	s.Pause()
	length, shouldTruncate := watcher.lengthAfterPowerLoss()
	s.Kill()
	if !shouldTruncate {
		return nil
	}
	return os.Truncate(watcher.aofPath, length)
}

// Running reports whether the process has not exited. A paused process counts as running.
func (s *Server) Running() bool { return !s.latestChild.Load().hasExited() }

// Pause stops the process with SIGSTOP.
func (s *Server) Pause() { _ = stopProcess(s.latestChild.Load().Process) }

// Resume lets a paused process continue.
func (s *Server) Resume() { _ = continueProcess(s.latestChild.Load().Process) }

// Dial opens a TCP connection to the server.
func (s *Server) Dial() (net.Conn, error) { return net.DialTimeout("tcp", s.Addr, 5*time.Second) }
