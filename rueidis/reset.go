package redlockrueidis

import (
	"net"
	"sync/atomic"
)

// resettingConn ends with a reset if a request is unanswered. After an orderly close the kernel would go on sending that
// request for minutes, and a call that has failed could still take its lock.
type resettingConn struct {
	*replyLimitConn
	// lingers is set if the kernel must deliver what was written, because that is a release.
	lingers *atomic.Bool
}

func (c resettingConn) Close() error {
	if c.repliesDue.Load() > 0 && !c.lingers.Load() {
		resetOnClose(c.Conn)
	}
	return c.Conn.Close()
}

// resetOnClose makes Close discard what a connection has not delivered. It looks through TLS, and through other wrappers
// that have the method NetConn.
func resetOnClose(conn net.Conn) {
	switch conn := conn.(type) {
	case interface{ SetLinger(seconds int) error }:
		_ = conn.SetLinger(0) // It fails only if the connection has ended already.
	case interface{ NetConn() net.Conn }:
		resetOnClose(conn.NetConn())
	}
}
