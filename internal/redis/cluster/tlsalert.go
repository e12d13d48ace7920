package cluster

import (
	"crypto/tls"
	"net"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// withTLSAlerts makes a connection report that the server has rejected the client's certificate, even if a write is the
// first to fail.
func withTLSAlerts(conn net.Conn) net.Conn {
	if encrypted, ok := conn.(*tls.Conn); ok {
		return alertReportingConn{Conn: encrypted}
	}
	return conn
}

// alertReportingConn explains its failed writes with nodeerror.ForFailedWrite.
type alertReportingConn struct{ net.Conn }

func (c alertReportingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, nodeerror.ForFailedWrite(c.Conn, err)
}
