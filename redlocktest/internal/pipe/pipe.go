// Package pipe provides an in-memory connection that fails as a TCP socket does. It lets a Redis client run in a
// testing/synctest bubble, where a real socket would hang.
//
// A plain net.Pipe is not enough. go-redis decides from the errors of sockets whether to retry a command and whether
// to keep a connection, and checks that a pooled connection is still open before using it. On a plain net.Pipe,
// go-redis would use connections that were closed long ago.
//
// [New] therefore wraps both ends of a net.Pipe. The server end records whether and how it was closed, and the
// client end uses that record to translate the errors of the pipe into those of a socket.
package pipe

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// New returns both ends of a connection. As on a *net.TCPConn, calling SetLinger on the server end before Close
// makes the client see a reset.
func New() (client, server net.Conn) {
	clientConn, serverConn := net.Pipe()
	peer := &serverEnd{Conn: serverConn}
	return &clientEnd{Conn: clientConn, peer: peer}, peer
}

// RefusedError returns the error of dialing a TCP address on which nothing listens.
func RefusedError(addr string) error {
	tcpAddr, _ := net.ResolveTCPAddr("tcp", addr)
	return &net.OpError{Op: "dial", Net: "tcp", Addr: tcpAddr, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

// serverEnd is the end of a connection that a server or proxy holds.
type serverEnd struct {
	net.Conn
	// closed is true once Close has been called.
	closed atomic.Bool
	// resetOnClose is true if the client is to see a reset instead of an orderly end of the stream.
	resetOnClose atomic.Bool
}

// SetLinger makes Close reset the connection. Unlike on a TCP connection, every argument has this effect.
func (c *serverEnd) SetLinger(int) error {
	c.resetOnClose.Store(true)
	return nil
}

func (c *serverEnd) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// clientEnd is the end of a connection that a Redis client holds.
type clientEnd struct {
	net.Conn
	peer *serverEnd
	// wroteAfterPeerClosed is true once Write has discarded data because the server end was closed.
	wroteAfterPeerClosed atomic.Bool
}

func (c *clientEnd) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	switch {
	case err == io.ErrClosedPipe:
		err = socketError("read", net.ErrClosed)
	case err == io.EOF && c.peer.resetOnClose.Load():
		err = socketError("read", os.NewSyscallError("read", syscall.ECONNRESET))
	}
	return n, err
}

// Write succeeds once after an orderly close of the server end, because a socket learns that its peer is gone only
// from the answer to the next packet. After a reset the socket knows already, so Write fails immediately.
func (c *clientEnd) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != io.ErrClosedPipe {
		return n, err
	}
	if !c.peer.closed.Load() {
		return n, socketError("write", net.ErrClosed)
	}
	if !c.peer.resetOnClose.Load() {
		wroteBefore := c.wroteAfterPeerClosed.Swap(true)
		if !wroteBefore {
			return len(b), nil
		}
	}
	return n, socketError("write", os.NewSyscallError("write", syscall.EPIPE))
}

func (c *clientEnd) SetDeadline(t time.Time) error {
	return c.translateDeadlineError(c.Conn.SetDeadline(t))
}

func (c *clientEnd) SetReadDeadline(t time.Time) error {
	return c.translateDeadlineError(c.Conn.SetReadDeadline(t))
}

func (c *clientEnd) SetWriteDeadline(t time.Time) error {
	return c.translateDeadlineError(c.Conn.SetWriteDeadline(t))
}

// translateDeadlineError turns the pipe's error from setting a deadline into a socket's. On a socket, setting a
// deadline succeeds even if the peer has closed the connection.
func (c *clientEnd) translateDeadlineError(err error) error {
	switch {
	case err != io.ErrClosedPipe:
		return err
	case c.peer.closed.Load():
		return nil
	}
	return socketError("set", net.ErrClosed)
}

// socketError wraps err as package net wraps the errors of a TCP connection.
func socketError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Err: err}
}

// SyscallConn serves go-redis's check of a pooled connection. A pipe has no file descriptor to check, so
// SyscallConn fails if the server end is closed, and otherwise returns a RawConn on which the check passes.
func (c *clientEnd) SyscallConn() (syscall.RawConn, error) {
	if c.peer.closed.Load() {
		return nil, io.EOF
	}
	return noopRawConn{}, nil
}

// noopRawConn is a syscall.RawConn whose methods succeed without doing anything.
type noopRawConn struct{}

func (noopRawConn) Control(func(uintptr)) error    { return nil }
func (noopRawConn) Read(func(uintptr) bool) error  { return nil }
func (noopRawConn) Write(func(uintptr) bool) error { return nil }
