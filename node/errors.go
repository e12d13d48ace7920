package node

import (
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/address"
)

// A node returns these errors in addition to those of Redis and of the network.
var (
	// ErrTimeout means that the node was silent for the node timeout. It is also returned if a slow node's
	// request was dropped, because the other nodes had already decided the outcome.
	ErrTimeout = nodeerror.ErrTimeout
	// ErrDuplicate means that two of the configured nodes are one server, whose vote would count twice.
	ErrDuplicate = nodeerror.ErrDuplicate
	// ErrReplica means that the node is a replica, whose vote would only repeat that of its master.
	ErrReplica = nodeerror.ErrReplica
	// ErrConfig means that the clients of the node use different settings, or that the server is set up
	// in a way that is not safe for locks.
	ErrConfig = nodeerror.ErrConfig
	// ErrClientConfig is the ErrConfig for a mistake in the client's own list of nodes or settings. It
	// counts even if enough other nodes are healthy.
	ErrClientConfig = nodeerror.ErrClientConfig
	// ErrQuarantine means that the node has no vote, because it may have forgotten locks that have not
	// expired yet, or because one of its replicas is missing or lags. Where the end is known, the error
	// has a method Left() time.Duration.
	ErrQuarantine = nodeerror.ErrQuarantine
	// ErrWithdrawn means that the request was never sent, because its lock was released while the request
	// still waited to be sent. This is no fault of the node.
	ErrWithdrawn = nodeerror.ErrWithdrawn
	// ErrClosed means that the node was closed.
	ErrClosed = nodeerror.ErrClosed
)

// ErrCertificate means that a TLS file named in a URL is missing or cannot be used; see [ParseURL].
var ErrCertificate = address.ErrCertificate
