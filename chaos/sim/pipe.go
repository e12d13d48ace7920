package sim

import (
	"bytes"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// pipe is one connection of a process to an embedded node.
type pipe struct {
	net.Conn
	s       *stack
	p       *process
	node    int
	once    sync.Once
	closed  chan struct{}
	in, out bool // requests were lost, or replies: none comes through any more
	// unansweredSince is when scripts were first written after the last read. It is zero if none were.
	unansweredSince time.Time
}

// eval is in each command that runs a script, and in hardly anything else.
var eval = []byte("\r\neval")

// Write keeps what a stopped process writes for later, and throws away what leads nowhere.
func (c *pipe) Write(b []byte) (int, error) {
	c.p.w.mu.Lock()
	c.s.sent[c.node-1] += int64(bytes.Count(b, eval))
	c.in = c.in || c.p.dead() || c.p.cuts[c.node].in > 0
	passes := !c.in && c.p.gate == nil
	if passes && bytes.Contains(b, eval) {
		c.countBatch()
	}
	if !c.in && !passes {
		kept := bytes.Clone(b)
		c.p.later = append(c.p.later, func(int) {
			if !c.p.dead() {
				_, _ = c.Conn.Write(kept) // whoever reads finds out
			}
		})
	}
	c.p.w.mu.Unlock()
	if passes {
		return c.Conn.Write(b)
	}
	return len(b), nil
}

// countBatch counts a write of scripts if it follows an unanswered batch. Writes of one moment may be parts of one
// batch. (With w.mu held.)
func (c *pipe) countBatch() {
	if c.unansweredSince.IsZero() {
		c.unansweredSince = time.Now()
	} else if time.Now().After(c.unansweredSince) {
		c.p.w.seen[seenFollower]++
	}
}

// Read lets a stopped process wait for what has come, and does not find what was lost.
func (c *pipe) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for {
		c.p.w.mu.Lock()
		c.out = c.out || c.p.dead() || c.p.cuts[c.node].out > 0
		c.unansweredSince = time.Time{}
		lost, gate := c.out, c.p.gate
		c.p.w.mu.Unlock()
		switch {
		case lost && err == nil:
			n, err = c.Conn.Read(b)
		case lost:
			return 0, err
		case gate == nil:
			return n, err
		default:
			select {
			case <-gate:
			case <-c.closed:
				return 0, net.ErrClosed
			}
		}
	}
}

func (c *pipe) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// SyscallConn is what go-redis asks whether an idle connection is still open.
func (c *pipe) SyscallConn() (syscall.RawConn, error) {
	if s, ok := c.Conn.(syscall.Conn); ok {
		return s.SyscallConn()
	}
	return nil, io.EOF
}
