package driver

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
)

// ResetOnClose makes Close discard what a connection has not delivered. It looks through TLS, and through other wrappers
// that have the method NetConn.
func ResetOnClose(conn net.Conn) {
	switch conn := conn.(type) {
	case interface{ SetLinger(seconds int) error }:
		_ = conn.SetLinger(0) // It fails only if the connection has ended already.
	case interface{ NetConn() net.Conn }:
		ResetOnClose(conn.NetConn())
	}
}

// WithResetAfterTimeout returns a dialer for a pool that closes its connections by itself. One that has timed out ends
// with a reset, so that its request cannot arrive later.
func WithResetAfterTimeout(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		resetting := resettingConn{Conn: conn}
		if socket, ok := conn.(syscall.Conn); ok {
			return resettingSocket{resettingConn: resetting, Conn: socket}, nil
		}
		return resetting, nil
	}
}

type resettingConn struct{ net.Conn }

func (c resettingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.resetIfTimedOut(err)
	return n, err
}

func (c resettingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.resetIfTimedOut(err)
	return n, err
}

func (c resettingConn) resetIfTimedOut(err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		ResetOnClose(c.Conn)
	}
}

// resettingSocket still exposes the socket, which go-redis inspects before it reuses an idle connection.
type resettingSocket struct {
	resettingConn
	syscall.Conn
}
