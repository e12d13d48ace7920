package node

import (
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/address"
)

// A node returns these errors in addition to Redis and network errors.
var (
	// ErrTimeout indicates that the node did not respond within the node timeout. It is also returned when a request to
	// a slow node is dropped because the other nodes have already decided the outcome.
	ErrTimeout = nodeerror.ErrTimeout
	// ErrDuplicate indicates that two configured nodes refer to the same server, whose vote would be counted twice.
	ErrDuplicate = nodeerror.ErrDuplicate
	// ErrReplica indicates that the node is a replica, which cannot vote independently of its master.
	ErrReplica = nodeerror.ErrReplica
	// ErrConfig indicates that the node's clients use conflicting settings, or that the server's configuration is
	// unsafe for locking.
	ErrConfig = nodeerror.ErrConfig
	// ErrClientConfig is an ErrConfig caused by this client's own node list or settings. It is treated as a failure
	// even if enough other nodes are healthy.
	ErrClientConfig = nodeerror.ErrClientConfig
	// ErrQuarantine indicates that the node cannot vote, either because it may have lost locks that have not yet
	// expired or because one of its replicas is missing or lagging. If the remaining quarantine time is known, the
	// error provides it through a Left() time.Duration method.
	ErrQuarantine = nodeerror.ErrQuarantine
	// ErrWithdrawn indicates that a request was never sent because its lock was released while the request was still
	// queued. It does not indicate a node failure.
	ErrWithdrawn = nodeerror.ErrWithdrawn
	// ErrClosed indicates that the node has been closed.
	ErrClosed = nodeerror.ErrClosed
)

// ErrCertificate indicates that a TLS file specified in a URL is missing or unusable. See [ParseURL].
var ErrCertificate = address.ErrCertificate
