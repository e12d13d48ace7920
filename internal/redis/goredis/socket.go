package goredis

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// pooledSocket is a connection for requests in the pool of an ownConnectionsClient. It keeps
// go-redis from handing it out again if it is probably dead.
//
// Before go-redis reuses an idle connection, it calls SyscallConn and looks whether the socket has been closed. It
// discards the connection after any error. By itself it would skip that check with TLS. The check also misses a
// connection that a firewall has forgotten. But what ends one idle connection ends the others too, so all are
// discarded once one has failed.
type pooledSocket struct {
	net.Conn
	// poolFailures counts the failed reads and writes on all connections of the pool.
	poolFailures *atomic.Uint64
	// poolFailuresAtDial is the value of poolFailures when this connection was made.
	poolFailuresAtDial uint64
	// lastWritten is the connection of the pool that was written to last.
	lastWritten *atomic.Pointer[pooledSocket]
	// used says that the connection has been written to.
	used   atomic.Bool
	closed atomic.Bool
	// awaitsReply is true from a write or the start of a read until a read has succeeded.
	awaitsReply atomic.Bool
	// lingers says that Close must let the kernel deliver what was written; see driver.Lingerer.
	lingers atomic.Bool
	// readErr is the first failure of a read, with which all later reads and writes fail. The reply may still come, and
	// would be taken for that of a later command. go-redis would continue if an OnConnect function ignores the error.
	readErr atomic.Pointer[error]
	// softDeadline, if set, is a read deadline whose expiry is not a failure, because the read will be resumed. Only the
	// goroutine that reads may use it.
	softDeadline time.Time
}

var errProbablyDead = errors.New(
	"the connection is assumed to be broken because another connection to the same server has failed")

func (s *pooledSocket) Read(p []byte) (int, error) {
	if earlier := s.readErr.Load(); earlier != nil {
		return 0, *earlier
	}
	s.awaitsReply.Store(true)
	n, err := s.Conn.Read(p)
	s.awaitsReply.Store(err != nil)
	if err != nil && !s.isSoftTimeout(err) {
		s.readErr.Store(new(err))
		s.poolFailures.Add(1)
	}
	return n, err
}

// isSoftTimeout reports whether softDeadline has caused an error. An earlier timeout comes from Interrupt.
func (s *pooledSocket) isSoftTimeout(err error) bool {
	hasExpired := !s.softDeadline.IsZero() && !time.Now().Before(s.softDeadline)
	return hasExpired && errors.Is(err, os.ErrDeadlineExceeded)
}

// survivesReadTimeout reports whether a read can be resumed after its deadline. That is certain only for the connections
// of the standard library. A custom Dialer may return a tunnel that closes itself or drops a partial frame.
func (s *pooledSocket) survivesReadTimeout() bool {
	conn := s.Conn
	if encrypted, ok := conn.(*tls.Conn); ok {
		conn = encrypted.NetConn()
	}
	switch conn.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	}
	return false
}

func (s *pooledSocket) Write(p []byte) (int, error) {
	n, err := s.writeOnly(p)
	return n, nodeerror.ForFailedWrite(s.Conn, err)
}

// writeOnly is Write without reading the server's reason after a failure. That would take a byte from the results of an
// earlier pipeline.
func (s *pooledSocket) writeOnly(p []byte) (int, error) {
	if s.closed.Load() {
		return 0, net.ErrClosed // Interrupt must still reach the connection that is in use.
	}
	if earlier := s.readErr.Load(); earlier != nil {
		return 0, *earlier
	}
	s.used.Store(true)
	s.awaitsReply.Store(true)
	s.lastWritten.Store(s)
	n, err := s.Conn.Write(p)
	if err != nil {
		s.poolFailures.Add(1)
	}
	return n, err
}

// Close closes the connection, with a reset if a request is unanswered. After an orderly close the kernel would keep
// sending that request for minutes (R5). And twemproxy would keep its socket, so that a server that hangs would use up
// its file descriptors.
//
// The option is set only now, because the exit of an application must not discard the release that it has just written.
func (s *pooledSocket) Close() error {
	if wasClosed := s.closed.Swap(true); wasClosed {
		return nil
	}
	if s.awaitsReply.Load() && !s.lingers.Load() {
		driver.ResetOnClose(s.Conn)
	}
	return s.Conn.Close()
}

// discard closes a connection that must not be used again. That counts as a failure, because the idle connections may
// lead to the same wrong server.
func (s *pooledSocket) discard() {
	s.poolFailures.Add(1)
	_ = s.Close()
}

// SyscallConn returns the socket for the pool's check, or an error if the connection must not be reused.
func (s *pooledSocket) SyscallConn() (syscall.RawConn, error) {
	if s.closed.Load() {
		return nil, net.ErrClosed
	}
	if s.poolFailures.Load() != s.poolFailuresAtDial {
		return nil, errProbablyDead
	}
	conn := s.Conn
	// Session tickets wait on an unused TLS connection, and the check takes any waiting data for a fault.
	if encrypted, ok := conn.(*tls.Conn); ok && s.used.Load() {
		conn = encrypted.NetConn()
	}
	if socket, ok := conn.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return noSocket{}, nil
}

// failedDial is the connection of a dial that has failed. If no request waits for it any more, it ends up in the
// pool. It fails the pool's check, so that a later request does not get its old error.
type failedDial struct{ driver.NoConn }

func (d failedDial) SyscallConn() (syscall.RawConn, error) { return nil, d.Err }

// noSocket is the syscall.RawConn of a connection whose socket cannot be inspected. It passes the pool's check.
type noSocket struct{}

func (noSocket) Control(func(uintptr)) error    { return nil }
func (noSocket) Read(func(uintptr) bool) error  { return nil }
func (noSocket) Write(func(uintptr) bool) error { return nil }
