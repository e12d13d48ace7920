package node

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

// writing says whether requests are about to leave for the server. A program may exit
// right after an Unlock; what was not written by then never leaves.
type writing struct {
	next atomic.Bool   // the next write on a connection carries the batch
	yes  bool          // the worker has requests that it has not written yet; guarded by Redis.mu
	over chan struct{} // closed when that changes; nil if nobody waits; guarded by Redis.mu
}

// Written waits until the release of a value has been written to the connection, or has
// been answered if the Client is no Teller. It does not wait for one that is queued because
// the server has yet to answer earlier requests. It takes at most a node timeout.
func (r *Redis) Written(value string) {
	r.mu.Lock()
	if !r.writing.yes || !r.has(value) {
		r.mu.Unlock()
		return
	}
	if r.writing.over == nil {
		r.writing.over = make(chan struct{})
	}
	over := r.writing.over
	r.mu.Unlock()
	<-over
}

// has reports whether the release of a value is queued or in flight. r.mu is held.
func (r *Redis) has(value string) bool {
	is := func(c *call) bool { return c.req.Value == value && c.req.Op.releases() }
	return slices.ContainsFunc(r.flight, is) || slices.ContainsFunc(r.queue, is)
}

// endWriting ends the wait of Written. r.mu is held.
func (r *Redis) endWriting() {
	r.writing.yes = false
	if r.writing.over != nil {
		close(r.writing.over)
		r.writing.over = nil
	}
}

// wrote is called after each write to a connection of the node.
func (r *Redis) wrote() {
	if r.writing.next.Swap(false) {
		r.mu.Lock()
		r.endWriting()
		r.mu.Unlock()
	}
}

// Telling returns conn, made to call wrote after each write, for a Teller. go-redis looks at
// the socket of an idle connection, so it must still find that.
func Telling(conn net.Conn, wrote func()) net.Conn {
	told := &toldConn{Conn: conn, wrote: wrote}
	if socket, ok := conn.(syscall.Conn); ok {
		return struct {
			*toldConn
			syscall.Conn
		}{told, socket}
	}
	return told
}

type toldConn struct {
	net.Conn
	wrote  func()
	mu     sync.Mutex  // held while wrote is called
	untold atomic.Bool // a write has begun
}

func (c *toldConn) Write(p []byte) (int, error) {
	c.untold.Store(true)
	defer c.tell()
	return c.Conn.Write(p)
}

// Read tells of a write that has been answered before it has returned, as happens where
// another goroutine writes. Told after the answer, it would pass for the write of the next batch.
func (c *toldConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.tell()
	}
	return n, err
}

func (c *toldConn) tell() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.untold.Swap(false) {
		c.wrote()
	}
}
