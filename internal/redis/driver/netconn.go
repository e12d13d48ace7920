package driver

import (
	"context"
	"net"
	"syscall"
	"time"
)

// NoConn is a net.Conn that represents a failed dial. A dialer returns it instead of an error because go-redis logs
// dial errors and backs off after them. See node.NoConn.
type NoConn struct {
	// Err is the dial error. It is returned by every Read and Write.
	Err error
}

func (c NoConn) Read([]byte) (int, error)       { return 0, c.Err }
func (c NoConn) Write([]byte) (int, error)      { return 0, c.Err }
func (NoConn) Close() error                     { return nil }
func (NoConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (NoConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (NoConn) SetDeadline(time.Time) error      { return nil }
func (NoConn) SetReadDeadline(time.Time) error  { return nil }
func (NoConn) SetWriteDeadline(time.Time) error { return nil }

// DialFunc is the type of a dialer in go-redis.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// WithoutDialErrors returns a dialer that reports a failure when the connection is used; see [NoConn].
func WithoutDialErrors(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return NoConn{Err: err}, nil
		}
		return conn, nil
	}
}

// ReportWrites wraps conn so that it calls onWrite after each write. The wrapper still exposes the
// socket, because go-redis inspects the socket of an idle connection before it reuses it.
func ReportWrites(conn net.Conn, onWrite func()) net.Conn {
	reporting := writeReportingConn{Conn: conn, onWrite: onWrite}
	if socket, ok := conn.(syscall.Conn); ok {
		return writeReportingSocket{writeReportingConn: reporting, Conn: socket}
	}
	return reporting
}

type writeReportingConn struct {
	net.Conn
	onWrite func()
}

func (c writeReportingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.onWrite()
	return n, err
}

// NetConn returns the wrapped connection, so that it can be reset.
func (c writeReportingConn) NetConn() net.Conn { return c.Conn }

type writeReportingSocket struct {
	writeReportingConn
	syscall.Conn
}
