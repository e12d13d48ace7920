package redlocktest

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// newPipe is net.Pipe with the manners of TCP at its near end, the one that a
// Redis client holds: go-redis retries and judges connections by the errors
// that sockets give, and looks whether a pooled connection is still open before
// it uses it. On a bare net.Pipe it hands out connections that died long ago.
func newPipe() (near, far net.Conn) {
	a, b := net.Pipe()
	far = &farEnd{Conn: b}
	return &nearEnd{Conn: a, far: far.(*farEnd)}, far
}

type farEnd struct {
	net.Conn
	gone  atomic.Bool // it is closed
	abort atomic.Bool
}

// SetLinger is what makes a TCP connection end with a reset; here any value
// does.
func (c *farEnd) SetLinger(int) error {
	c.abort.Store(true)
	return nil
}

func (c *farEnd) Close() error {
	c.gone.Store(true)
	return c.Conn.Close()
}

type nearEnd struct {
	net.Conn
	far     *farEnd
	noticed atomic.Bool // a write has gone into the void already
}

func (c *nearEnd) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	switch {
	case err == io.ErrClosedPipe:
		err = opError("read", net.ErrClosed)
	case err == io.EOF && c.far.abort.Load():
		err = opError("read", os.NewSyscallError("read", syscall.ECONNRESET))
	}
	return n, err
}

// Write succeeds once after the far end has closed, as on a socket, where only
// the answer to the first packet says that nobody is there.
func (c *nearEnd) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	switch {
	case err != io.ErrClosedPipe:
		return n, err
	case !c.far.gone.Load():
		return n, opError("write", net.ErrClosed)
	case c.far.abort.Load(): // the answer has come already
	case c.noticed.CompareAndSwap(false, true):
		return len(b), nil
	}
	return n, opError("write", os.NewSyscallError("write", syscall.EPIPE))
}

// On a socket, setting a deadline says nothing about the far end.
func (c *nearEnd) SetDeadline(t time.Time) error      { return c.bound(c.Conn.SetDeadline(t)) }
func (c *nearEnd) SetReadDeadline(t time.Time) error  { return c.bound(c.Conn.SetReadDeadline(t)) }
func (c *nearEnd) SetWriteDeadline(t time.Time) error { return c.bound(c.Conn.SetWriteDeadline(t)) }

func (c *nearEnd) bound(err error) error {
	switch {
	case err != io.ErrClosedPipe:
		return err
	case c.far.gone.Load():
		return nil
	}
	return opError("set", net.ErrClosed)
}

func opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Err: err}
}

// SyscallConn is what go-redis's health check asks for. There is no file
// descriptor to show it; the error says that the far end has closed, and
// idle lets it find nothing to object to.
func (c *nearEnd) SyscallConn() (syscall.RawConn, error) {
	if c.far.gone.Load() {
		return nil, io.EOF
	}
	return idle{}, nil
}

type idle struct{}

func (idle) Control(func(uintptr)) error    { return nil }
func (idle) Read(func(uintptr) bool) error  { return nil }
func (idle) Write(func(uintptr) bool) error { return nil }
