package upstream

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Transport gives a [Server] access to the request queues and the current connection of its node.
type Transport interface {
	// Send queues a request, and calls onReply exactly once. The caller must not hold the mutex.
	Send(req protocol.Request, onReply func(protocol.Reply))
	// SubmitLocked queues a request without a callback. If the server answers, the node passes the result to
	// [Server.LearnLocked] or [Server.LearnInfoLocked].
	SubmitLocked(req protocol.Request)
	// ConnLocked returns the current connection. It returns nil if there is none, or if it is about to be replaced.
	ConnLocked() *Conn
	// ReconnectLocked makes the node replace its connection before it sends another batch of requests.
	ReconnectLocked(how Reconnect)
	// OutageLocked returns how long the node's circuit breaker has been open, or 0 if it is closed.
	OutageLocked() time.Duration
	// RecordCheckLocked reports the outcome of a periodic check: nil if the server votes, and otherwise why it does not.
	RecordCheckLocked(abstention error)
	// AfterUnlockLocked defers a callback until the mutex is released, so that the callback may call the node.
	AfterUnlockLocked(callback func())
	// UnlockAndRunCallbacks releases the mutex, and then runs the deferred callbacks.
	UnlockAndRunCallbacks()
}

// Reconnect specifies how [Transport.ReconnectLocked] replaces the connection.
type Reconnect int

const (
	// NewHandshake repeats the handshake. The client library may reuse the socket.
	NewHandshake Reconnect = iota
	// NewSocket also discards the socket, because its server or its credentials may be out of date.
	NewSocket
	// LeaveOldServer is like NewSocket, but closes an idle connection immediately. It does nothing if the node has no
	// connection, so that a handshake which has found a new server does not discard its own connection.
	LeaveOldServer
)
