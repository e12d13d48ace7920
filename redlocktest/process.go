package redlocktest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"time"
)

const (
	serverBinary = "redis-server"
	startBound   = 15 * time.Second // for a start, loading its file included
)

var (
	errUnsupported = errors.New("redlocktest: Processes works on Unix only; use embedded nodes here")
	errPortTaken   = errors.New("port taken by somebody else")
)

// process is one redis-server. Node serialises its starts and stops.
type process struct {
	addr     string
	dir      string // data in dir/data, log beside it
	persist  Persistence
	args     []string // of the user
	password string
	clock    *clock // nil without Faketime
	last     atomic.Pointer[child]

	watch    *fsyncWatch // with Everysec, while it runs
	watchErr error
}

// child is one life of a process.
type child struct {
	*os.Process
	gone chan struct{} // closed when it has ended and was waited for
}

// launch starts cmd from an OS thread that lives as long as it does: Linux ties "killed
// with its parent" to the thread that started the child, and Go ends threads as it sees fit.
func launch(cmd *exec.Cmd) (*child, error) {
	cmd.SysProcAttr = dieWithParent()
	started, gone := make(chan error), make(chan struct{})
	go func() {
		defer close(gone)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		_ = cmd.Wait() // returns at once if it did not start
	}()
	err := <-started
	return &child{cmd.Process, gone}, err
}

func (p *process) data() string { return filepath.Join(p.dir, "data") }
func (p *process) log() string  { return filepath.Join(p.dir, "redis.log") }

func (p *process) command() *exec.Cmd {
	host, port, _ := net.SplitHostPort(p.addr)
	appendonly, fsync := "yes", strings.ToLower(p.persist.String())
	if p.persist == None {
		appendonly, fsync = "no", "no"
	}
	return exec.Command(serverBinary, append([]string{
		"--port", port, "--bind", host, "--dir", p.data(),
		"--save", "", "--appendonly", appendonly, "--appendfsync", fsync,
		"--daemonize", "no", "--loglevel", "warning",
	}, p.args...)...)
}

// start returns when the server answers.
func (p *process) start(empty bool) error {
	c, err := p.spawn(empty || p.persist == None)
	if err != nil {
		return fmt.Errorf("redlocktest: %s: %w", serverBinary, err)
	}
	p.last.Store(c)
	if err := p.awaitReady(c); err != nil {
		p.kill()
		return fmt.Errorf("redlocktest: %s on %s: %w%s", serverBinary, p.addr, err, p.logTail())
	}
	if p.persist == Everysec {
		p.watch, p.watchErr = watchFsyncs(c.Pid, p.data())
	}
	return nil
}

// spawn starts the server. The wipe also removes what a client made it save.
func (p *process) spawn(wipe bool) (*child, error) {
	if wipe {
		if err := os.RemoveAll(p.data()); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(p.data(), 0o700); err != nil {
		return nil, err
	}
	out, err := os.Create(p.log())
	if err != nil {
		return nil, err
	}
	defer out.Close() // the child has its own copy
	cmd := p.command()
	cmd.Stdout, cmd.Stderr = out, out
	if p.clock != nil {
		if err := p.clock.begin(); err != nil {
			return nil, err
		}
		cmd.Env = p.clock.environ()
	}
	return launch(cmd)
}

// awaitReady polls until the server answers, ends, or the bound is over.
func (p *process) awaitReady(c *child) (err error) {
	known := poll(startBound, 2*time.Millisecond, func() bool {
		err = p.probe(c.Pid)
		return err == nil || errors.Is(err, errPortTaken) || isClosed(c.gone)
	})
	switch {
	case !known:
		return fmt.Errorf("does not answer within %v: %w", startBound, err)
	case !isClosed(c.gone):
		return err
	case strings.Contains(p.logTail(), "Address already in use"):
		return errPortTaken
	}
	return errors.New("ended at once")
}

// probe asks who answers on the port. An error reply (no permission) counts as
// an answer, save while the server loads its file.
func (p *process) probe(pid int) error {
	conn, err := p.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	ask := "INFO\r\nQUIT\r\n" // unlike PING, INFO is answered while loading, and says so
	if p.password != "" {
		ask = fmt.Sprintf("*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n%s", len(p.password), p.password, ask)
	}
	_, _ = io.WriteString(conn, ask)
	text, err := io.ReadAll(conn)
	has := func(part string) bool { return bytes.Contains(text, []byte(part)) }
	switch {
	case len(text) == 0:
		return cmp.Or(err, io.EOF)
	case has("-LOADING") || has("loading:1"):
		return errors.New("loading")
	case has("# Server") && !has(fmt.Sprintf("process_id:%d\r\n", pid)):
		return errPortTaken
	}
	return nil
}

// logTail is the end of the server's log, for an error message.
func (p *process) logTail() string {
	text, _ := os.ReadFile(p.log())
	text = bytes.TrimSpace(text)
	if len(text) > 2000 {
		text = append([]byte("..."), text[len(text)-2000:]...)
	}
	if len(text) == 0 {
		return "; its log is empty"
	}
	return fmt.Sprintf("; its log ends:\n%s", text)
}

// kill ends the process, stopped or not, and waits until it is gone.
func (p *process) kill() {
	c := p.last.Load()
	if c == nil {
		return
	}
	_ = c.Kill()
	<-c.gone
	if p.watch != nil {
		p.watch.end()
		p.watch = nil
	}
	if p.clock != nil {
		p.clock.tidy(c.Pid)
	}
}

// Nobody has a Node before its first start, so there is a child for these.
func (p *process) alive() bool { return !isClosed(p.last.Load().gone) }
func (p *process) pause()      { _ = stopProcess(p.last.Load().Process) }
func (p *process) resume()     { _ = continueProcess(p.last.Load().Process) }

func (p *process) dial() (net.Conn, error) { return net.DialTimeout("tcp", p.addr, 5*time.Second) }

// poll reports whether ok became true within the bound.
func poll(bound, every time.Duration, ok func() bool) bool {
	for end := time.Now().Add(bound); !ok(); time.Sleep(every) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
