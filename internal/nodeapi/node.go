// Package nodeapi is the boundary between the two halves of the library. The locker half sees each master only as a
// [Node], which it configures with [Options]. The Redis half implements the interface, and so do simulations and tests.
package nodeapi

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Node is one master that votes on locks. It enforces timeouts, monitors its server, and retries unconfirmed releases.
// Counting the votes is left to the Locker. All methods are safe for concurrent use.
type Node interface {
	// Send sends a request, and calls done exactly once, from any goroutine and possibly before Send returns. done must
	// not block. If the server does not respond within the node timeout, the vote is Unknown. The memory behind the
	// request's strings and slices must not change afterwards.
	//
	// A release takes effect after any earlier request that may set the same value. If such a request has received no
	// reply, the node retries the release until the request can no longer set the value (R5).
	Send(req protocol.Request, done func(protocol.Reply))
	// SendShared is Send for a request that goes to several nodes. It saves a copy, a closure and a clock read for each
	// node. now is the current time, and index is passed on to handler. req must not change afterwards.
	SendShared(req *protocol.Request, now time.Time, handler protocol.ReplyHandler, index int)
	// Listen subscribes to the messages for a Locker. It calls onStateChange whenever the subscription starts or stops
	// working. The callbacks must not block, and stop does not wait. ok is false if the client cannot subscribe.
	Listen(lockerID string, onMessage func(protocol.Message), onStateChange func(isUp bool)) (stop func(), ok bool)

	// These methods return what the node knows about its server. None of them sends a request.

	// Addr is the name of the node in errors and events. It contains no password.
	Addr() string
	// Endpoint returns the address and database that the client is configured with, which Options.Name does not change.
	Endpoint() (addr string, db int)
	// Server identifies the server process and database, independently of the address. It is "" before the first reply.
	Server() string
	// HasOneServer is false if the keys are spread over a cluster, a Ring or the servers behind a sharding proxy.
	HasOneServer() bool
	// MaxTTL returns the fleet's MaxTTL as the nodes last reported it, or that of the Options until they have.
	MaxTTL() time.Duration
	// ExpectedLag estimates, for messages, how much longer a quarantine lasts because a replaced master may still
	// accept writes.
	ExpectedLag() time.Duration
	// NewFor reports whether the fleet appears to be new, and for how long all its nodes have been responding. A fleet
	// that lost all its data before that also appears new.
	NewFor() (age time.Duration, isNew bool)

	// These methods connect to the server, and let it vote again after a fault.

	// Check connects, and returns nil if the server is a master that is suitable for locks and is listed only once.
	Check(ctx context.Context) error
	// Rejoin starts the quarantine of a server that is new or has lost its data. If the quarantine is over, it calls
	// Options.OnNeedsCatchUp and returns true. Check must have been called on every node of the fleet.
	Rejoin(ctx context.Context) (needsCatchUp bool)
	// ProbeUrgently says that a request has failed for lack of a quorum, so that a server that refuses connections is
	// probed often for a while (R7). It does not block.
	ProbeUrgently()
	// ReconnectNow says that a lock is about to expire, so that a missing or unresponsive connection is replaced
	// immediately (R7). It does not block.
	ReconnectNow()

	// These methods let a Locker finish its releases, and suspend or close the node.

	// AwaitReleaseWritten waits up to a node timeout until the release of value has been written to the connection. It
	// does not wait for a release that is queued behind unanswered requests.
	AwaitReleaseWritten(value string)
	// HasPendingReleases reports whether any release is waiting to be retried.
	HasPendingReleases() bool
	// Flush retries the pending releases immediately, unless the node is down. It waits until all releases have been
	// answered or have failed, or until ctx is cancelled.
	Flush(ctx context.Context)
	// BusyUntil returns when the node will have been unresponsive for the node timeout, unless it replies. It returns the
	// zero time if no request is outstanding.
	BusyUntil() time.Time
	// ClientClosed reports whether the application has closed the client that the node uses.
	ClientClosed() bool
	// Rest closes the connections and stops the periodic checks until the next request, which calls onWake. onWake must
	// not block or use the node. Rest returns false if the node still has work to do.
	Rest(onWake func()) bool
	// Close fails the outstanding requests, abandons the pending releases, and closes the client adapter. It waits for at
	// most one node timeout.
	Close()
}
