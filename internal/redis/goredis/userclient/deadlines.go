package userclient

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// withDeadlines adds deadlines to connections that have none, such as those of an SSH tunnel. Without them a silent
// connection would never be replaced.
func withDeadlines(dial driver.DialFunc) driver.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if _, hasFailed := conn.(driver.NoConn); hasFailed || err != nil {
			return conn, err
		}
		return newPipedConn(conn), nil
	}
}

// pipedConn reaches a connection through a net.Pipe, whose deadlines it uses.
type pipedConn struct {
	// Conn is the near end of the pipe.
	net.Conn
	inner net.Conn
}

func newPipedConn(inner net.Conn) pipedConn {
	near, far := net.Pipe()
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // The near end sees any failure as the end of the connection.
		_ = far.Close()
	}
	go relay(far, inner)
	go relay(inner, far)
	return pipedConn{Conn: near, inner: inner}
}

// Write returns only when the connection has taken the bytes, because an application may exit once a release is
// written.
func (c pipedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err == nil {
		_, err = c.Conn.Write(nil) // An empty write waits until the relay reads again.
	}
	return n, asEOF(err)
}

func (c pipedConn) SetReadDeadline(t time.Time) error  { return asEOF(c.Conn.SetReadDeadline(t)) }
func (c pipedConn) SetWriteDeadline(t time.Time) error { return asEOF(c.Conn.SetWriteDeadline(t)) }

// asEOF gives the end of the pipe the error by which a closed connection is recognised.
func asEOF(err error) error {
	if err == io.ErrClosedPipe {
		return io.EOF
	}
	return err
}

// Close does not wait for the connection, which may have to send a message through a tunnel that hangs.
func (c pipedConn) Close() error {
	go c.inner.Close()
	return c.Conn.Close()
}

func (c pipedConn) LocalAddr() net.Addr  { return c.inner.LocalAddr() }
func (c pipedConn) RemoteAddr() net.Addr { return c.inner.RemoteAddr() }

// NetConn returns the connection behind the pipe, so that it can be reset.
func (c pipedConn) NetConn() net.Conn { return c.inner }
