package sim

import (
	"bytes"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// pipe is one connection from a process to an embedded node. It applies the faults of the process: traffic is held back
// while the process is stopped, and dropped if the process is killed or partitioned.
type pipe struct {
	net.Conn
	stack   *stack
	process *process
	node    int
	once    sync.Once
	closed  chan struct{}
	// dropsRequests and dropsReplies stay true once they are set, because a stream cannot continue after a gap.
	dropsRequests, dropsReplies bool
	// unansweredSince is when scripts were first written after the last read. It is zero if none were.
	unansweredSince time.Time
}

// eval occurs in each command that runs a script, and in hardly any other traffic.
var eval = []byte("\r\neval")

// Write holds the data back while the process is stopped, and discards it if the process is killed or partitioned.
func (c *pipe) Write(b []byte) (int, error) {
	c.process.world.mu.Lock()
	c.stack.scriptsSent[c.node-1] += int64(bytes.Count(b, eval))
	c.dropsRequests = c.dropsRequests || c.process.dead() || c.process.cuts[c.node].in > 0
	passes := !c.dropsRequests && c.process.resumed == nil
	if passes && bytes.Contains(b, eval) {
		c.countBatch()
	}
	if !c.dropsRequests && !passes {
		kept := bytes.Clone(b)
		c.process.onResume = append(c.process.onResume, func(int) {
			if !c.process.dead() {
				// If the connection is broken, the next Read reports that.
				_, _ = c.Conn.Write(kept)
			}
		})
	}
	c.process.world.mu.Unlock()
	if passes {
		return c.Conn.Write(b)
	}
	return len(b), nil
}

// countBatch counts a write of scripts if it follows an unanswered batch. Simultaneous writes are not counted, because
// they may be parts of one batch. The caller must hold world.mu.
func (c *pipe) countBatch() {
	if c.unansweredSince.IsZero() {
		c.unansweredSince = time.Now()
	} else if time.Now().After(c.unansweredSince) {
		c.process.world.seen[seenFollower]++
	}
}

// Read blocks while the process is stopped, and discards the replies if the process is killed or partitioned.
func (c *pipe) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for {
		c.process.world.mu.Lock()
		c.dropsReplies = c.dropsReplies || c.process.dead() || c.process.cuts[c.node].out > 0
		c.unansweredSince = time.Time{}
		lost, resumed := c.dropsReplies, c.process.resumed
		c.process.world.mu.Unlock()
		switch {
		case lost && err == nil:
			n, err = c.Conn.Read(b)
		case lost:
			return 0, err
		case resumed == nil:
			return n, err
		default:
			select {
			case <-resumed:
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

// SyscallConn lets go-redis check whether an idle connection is still open.
func (c *pipe) SyscallConn() (syscall.RawConn, error) {
	if s, ok := c.Conn.(syscall.Conn); ok {
		return s.SyscallConn()
	}
	return nil, io.EOF
}
