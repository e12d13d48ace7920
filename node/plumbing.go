package node

// This file has what only a Locker needs of a Redis. It is released, so it stays. New plumbing goes through package opaque.

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// SendShared is plumbing of the Locker, and not meant for programs.
//
// It is Send for a request that several nodes get at the time now. It saves each of them a copy, a function and a
// reading of the clock, if req is prepared (see Request.Prepare). req must never change afterwards, nor the memory
// of its strings and slices. The reply goes to handler, together with index.
func (r *Redis) SendShared(req *Request, now time.Time, handler ReplyHandler, index int) {
	r.transport().SendShared(req, now, handler, index)
}

// ReplyHandler is plumbing of the Locker, and not meant for programs.
//
// It is the interface that receives the replies of [Redis.SendShared]. It has one method:
//
//	HandleReply(index int, reply Reply)
type ReplyHandler = protocol.ReplyHandler

// HasOneServer is plumbing of the Locker, and not meant for programs.
//
// It reports whether all keys are on one server, as far as that is known. They are not with a cluster or a
// Ring as one node, nor behind a proxy that spreads them.
func (r *Redis) HasOneServer() bool { return r.transport().Placement() == keyspace.OneServer }

// ExpectedLag is plumbing of the Locker, and not meant for programs.
//
// It returns by how much the node's quarantine is likely to be prolonged for an old master. That is the
// [Redis.FailoverLag], or 0 for a hash slot of a Redis Cluster whose other servers are expected to confirm that
// none of them is its master. It serves messages, and promises nothing.
func (r *Redis) ExpectedLag() time.Duration { return r.transport().ExpectedLag() }

// NewFor is plumbing of the Locker, and not meant for programs.
//
// It reports whether the fleet looks new to the nodes that share the Peers: each of them has answered, none voted
// when it first did, and none has lost its vote since. age is the time since the last of those first answers. A fleet
// that had lost all its data before then looks new too.
func (r *Redis) NewFor() (age time.Duration, isNew bool) { return r.transport().NewFor() }

// Rejoin is plumbing of the Locker, and not meant for programs.
//
// It takes the next step to let a server vote again, which otherwise happens in the background. For an
// empty server, it starts the quarantine. If a quarantine is over, it calls Options.Behind and returns
// true. Check must have run on all nodes of the fleet. It sends nothing if Check found the
// server voting, or did not reach it.
func (r *Redis) Rejoin(ctx context.Context) (behind bool) { return r.transport().Rejoin(ctx) }

// ProbeUrgently is plumbing of the Locker, and not meant for programs.
//
// It says that a request has just failed for want of a majority. A node that has its own connections to a
// fixed address then probes a server that refuses connections every 40 ms for a while. ProbeUrgently does not wait.
func (r *Redis) ProbeUrgently() { r.transport().ProbeUrgently() }

// ReconnectNow is plumbing of the Locker, and not meant for programs.
//
// It says that a lock is about to expire because too few nodes answer. A node that has no connection, or
// a silent one, then begins another at once, at most twice a second. ReconnectNow does not wait.
func (r *Redis) ReconnectNow() { r.transport().ReconnectNow() }

// Written is plumbing of the Locker, and not meant for programs.
//
// It waits until the release of a value has been written to the connection, for at most one node
// timeout. If the Client is not a [Teller], it waits for the reply instead. It does not wait for a release
// that is queued behind unanswered requests.
func (r *Redis) Written(value string) { r.transport().AwaitReleaseWritten(value) }

// HasPendingReleases is plumbing of the Locker, and not meant for programs.
//
// It reports whether any release is still to be repeated.
func (r *Redis) HasPendingReleases() bool { return r.transport().HasPendingReleases() }

// BusyUntil is plumbing of the Locker, and not meant for programs.
//
// It returns when a node that has requests to answer will have been silent for the node timeout. Each
// answer moves that time. The result is the zero time if the node has no request.
func (r *Redis) BusyUntil() time.Time { return r.transport().BusyUntil() }

// ClientClosed is plumbing of the Locker, and not meant for programs.
//
// It reports whether the program has closed the Client, or the go-redis client of [New].
func (r *Redis) ClientClosed() bool { return r.transport().ClientClosed() }

// Rest is plumbing of the Locker, and not meant for programs.
//
// It ends the connections for requests, the goroutines and the periodic checks of the node, until its next request.
// That request calls onWake, which must neither block nor use the node. A closed client that follows Sentinel
// cannot connect again, so its connection stays.
//
// Rest returns false while a request or a probe is under way, or a release is to be repeated whose key may not have
// expired. The Locker then asks again a second later.
func (r *Redis) Rest(onWake func()) bool { return r.transport().Rest(onWake) }
