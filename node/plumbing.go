package node

// This file contains the methods of Redis that only a Locker needs. They remain exported for compatibility. Use package
// opaque for new internal methods.

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// SendShared is an optimized Send for a request that is sent to multiple nodes. now is the current time. If req is
// prepared (see Request.Prepare), SendShared avoids a copy, a closure and a clock read for each node. The reply is
// passed to handler together with index. Neither req nor the memory backing its strings and slices may be modified
// afterwards.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) SendShared(req *Request, now time.Time, handler ReplyHandler, index int) {
	r.transport().SendShared(req, now, handler, index)
}

// ReplyHandler is the interface that receives replies from [Redis.SendShared]. It has one method:
//
//	HandleReply(index int, reply Reply)
//
// This type is used internally by the Locker and is not intended for applications.
type ReplyHandler = protocol.ReplyHandler

// HasOneServer reports whether all keys are stored on a single server, as far as the node can determine. This is not
// the case when a cluster or Ring is used as a single node, or behind a sharding proxy.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) HasOneServer() bool { return r.transport().Placement() == keyspace.OneServer }

// ExpectedLag estimates the time added to the node's quarantine because a replaced master may still accept writes. It
// returns [Redis.FailoverLag], or 0 for a Redis Cluster hash slot if the other servers are expected to confirm that
// they do not own the slot. The estimate is used in messages and is not a guarantee.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) ExpectedLag() time.Duration { return r.transport().ExpectedLag() }

// NewFor reports whether the fleet appears to be new. This is the case if all nodes that share the same Peers have
// responded, no node was voting at its first response, and any node that began voting later has not stopped. age is
// measured from the point at which all nodes had responded at least once. A fleet that lost all of its data before that
// point also appears new.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) NewFor() (age time.Duration, isNew bool) { return r.transport().NewFor() }

// Rejoin performs the next step needed for a server to resume voting, which normally happens in the background. If the
// server is new or has lost its data, Rejoin starts its quarantine. If the quarantine has elapsed, it calls
// Options.Behind and returns true. Check must already have been called on every node in the fleet. Rejoin sends no
// request if Check found that the server was voting or unreachable.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) Rejoin(ctx context.Context) (behind bool) { return r.transport().Rejoin(ctx) }

// ProbeUrgently signals that a request has just failed because no quorum was available. If the node manages its own
// connections to a fixed address and the server is refusing connections, the node temporarily probes the server every
// 40 ms. ProbeUrgently does not block.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) ProbeUrgently() { r.transport().ProbeUrgently() }

// ReconnectNow signals that a lock is about to expire because too few nodes are responding. If the node is disconnected
// or its connection is unresponsive, it immediately opens a new connection, at most twice per second. ReconnectNow does
// not block.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) ReconnectNow() { r.transport().ReconnectNow() }

// Written waits up to one node timeout for the release of value to be written to the connection. If the Client is not a
// [Teller], it waits for the reply instead. It does not wait if the release is queued behind requests that are still
// awaiting a reply.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) Written(value string) { r.transport().AwaitReleaseWritten(value) }

// HasPendingReleases reports whether any releases are waiting to be retried.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) HasPendingReleases() bool { return r.transport().HasPendingReleases() }

// BusyUntil returns the time at which a node with outstanding requests will reach the node timeout if it does not
// respond. Each response postpones this time. BusyUntil returns the zero time if no requests are outstanding.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) BusyUntil() time.Time { return r.transport().BusyUntil() }

// ClientClosed reports whether the application has closed the Client, or the go-redis client passed to [New].
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) ClientClosed() bool { return r.transport().ClientClosed() }

// Rest suspends the node until its next request by closing its request connections and stopping its goroutines and
// periodic checks. The next request calls onWake, which must not block or use the node. If the node uses a Sentinel
// client that has been closed, the connection is kept open, because that client cannot reconnect.
//
// Rest returns false if a request or probe is in progress, or if a release is waiting to be retried for a key that may
// not have expired. In that case the Locker tries again one second later.
//
// This method is used internally by the Locker and is not intended for applications.
func (r *Redis) Rest(onWake func()) bool { return r.transport().Rest(onWake) }
