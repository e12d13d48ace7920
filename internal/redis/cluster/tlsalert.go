package cluster

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// reportTLSAlerts makes a new client report that a server has rejected its certificate, even if a write is the first
// to fail.
func reportTLSAlerts(client *redis.Client) {
	dial := client.Options().Dialer
	client.Options().Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if encrypted, ok := conn.(*tls.Conn); ok && err == nil {
			return alertReportingConn{Conn: encrypted}, nil
		}
		return conn, err
	}
}

// alertReportingConn explains its failed writes with nodeerror.ForFailedWrite.
type alertReportingConn struct{ net.Conn }

func (c alertReportingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, nodeerror.ForFailedWrite(c.Conn, err)
}
