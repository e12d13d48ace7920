package address

import (
	"bytes"
	"context"
	"net"
	"syscall"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// withCloseOnFailure returns a dialer whose connections close themselves after an I/O error or a rejected setup command.
// The pools of go-redis 9.19 to 9.22 drop a connection whose setup has failed without closing it, and no hook can tell which
// connection that was. The connections are unsuitable for subscriptions, which continue after a timeout.
func withCloseOnFailure(dial driver.DialFunc) driver.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if _, hasFailed := conn.(driver.NoConn); hasFailed || err != nil {
			return conn, err
		}
		closing := &selfClosingConn{Conn: conn}
		if socket, ok := conn.(syscall.Conn); ok {
			return selfClosingSocket{selfClosingConn: closing, Conn: socket}, nil
		}
		return closing, nil
	}
}

type selfClosingConn struct {
	net.Conn
	// awaitsSetupReply is true from the write of a setup command until the next read.
	awaitsSetupReply bool
	// isRejected is true once an error reply to a setup command has begun to arrive.
	isRejected bool
}

func (c *selfClosingConn) Write(p []byte) (int, error) {
	c.awaitsSetupReply = isSetupCommand(p)
	n, err := c.Conn.Write(p)
	if err != nil {
		_ = c.Close()
	}
	return n, err
}

func (c *selfClosingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.awaitsSetupReply {
		c.awaitsSetupReply = false
		c.isRejected = bytes.HasPrefix(p[:n], []byte("-"))
	}
	hasReadRejection := c.isRejected && bytes.HasSuffix(p[:n], []byte("\n"))
	if err != nil || hasReadRejection {
		_ = c.Close()
	}
	return n, err
}

// isSetupCommand recognises AUTH and CLIENT SETNAME. It ignores HELLO, because go-redis falls back to those two if it fails.
func isSetupCommand(request []byte) bool {
	_, words, _ := bytes.Cut(request, []byte("\r\n"))
	return bytes.HasPrefix(words, []byte("$4\r\nauth\r\n")) || bytes.HasPrefix(words, []byte("$6\r\nclient\r\n$7\r\nsetname\r\n"))
}

// selfClosingSocket still exposes the socket, which go-redis inspects before it reuses an idle connection.
type selfClosingSocket struct {
	*selfClosingConn
	syscall.Conn
}
