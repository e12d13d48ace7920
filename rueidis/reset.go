package redlockrueidis

import (
	"net"
	"sync/atomic"
)

// resettingConn closes with a TCP reset if a request is unanswered. After a graceful close, the kernel could keep
// retransmitting the request for minutes, and a call that has already failed could still acquire its lock.
type resettingConn struct {
	*replyLimitConn
	// lingers is set if the written data includes a release, which the kernel must still deliver.
	lingers *atomic.Bool
}

func (c resettingConn) Close() error {
	if c.repliesDue.Load() > 0 && !c.lingers.Load() {
		resetOnClose(c.Conn)
	}
	return c.Conn.Close()
}

// resetOnClose makes Close discard what a connection has not delivered. It looks through TLS, and through other
// wrappers that have the method NetConn.
func resetOnClose(conn net.Conn) {
	switch conn := conn.(type) {
	case interface{ SetLinger(seconds int) error }:
		_ = conn.SetLinger(0) // It fails only if the connection has ended already.
	case interface{ NetConn() net.Conn }:
		resetOnClose(conn.NetConn())
	}
}
