package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/event"
)

// EventKind identifies the type of an [Event]. Its value is a short string, such as "acquire started".
type EventKind string

// Acquisition events are delivered with the context of the acquiring call. Every AcquireStarted is followed by an
// AcquireEnded, and every WaitStarted by a WaitEnded.
const (
	// AcquireStarted is emitted at the start of a call such as Lock, TryLock, Do or Resume. ID and Name are set. It is
	// not emitted for a reentrant call that returns another handle to a held lock. Nor is it emitted for a call that is
	// rejected before contacting the nodes, either because its name or options are invalid or because its context is
	// derived from a lock with the same name.
	AcquireStarted EventKind = event.AcquireStarted
	// AcquireEnded is emitted when an acquiring call returns. On success, Err is nil and Token is set. Rounds and
	// Duration cover the entire call. Handed reports whether the lock was handed off by the previous holder.
	AcquireEnded EventKind = event.AcquireEnded
	// WaitStarted is emitted when a call cannot acquire the lock immediately and starts waiting. Err contains the
	// reason.
	WaitStarted EventKind = event.WaitStarted
	// WaitEnded is emitted when a call stops waiting. It immediately precedes AcquireEnded and has the same Err and
	// Rounds. Duration is the time spent waiting.
	WaitEnded EventKind = event.WaitEnded
	// TokenWrittenBack is emitted when the nodes returned different fencing tokens for a lock, so a second round trip
	// was needed to reconcile them.
	TokenWrittenBack EventKind = event.TokenWrittenBack
)

// Lock events describe a held lock and include its acquisition ID, Name and Token. The lifetime of every lock ends with
// exactly one LockLost, LockDetached or ReleaseEnded event, whose Held field reports how long the lock was held. Events
// caused by Extend or Unlock are delivered with the context of that call. For all other lock events, the context
// carries the values of the context passed to Lock.
const (
	// RenewEnded is emitted when a renewal or extension attempt completes. Duration is its latency. If Err is set, the
	// lock was not extended. The attempt is retried after ErrNoQuorum, whereas ErrLost is permanent.
	RenewEnded EventKind = event.RenewEnded
	// LockLost is emitted when a lock expires or its value is missing from the nodes. Err is the result of
	// [Lock.Reason].
	LockLost EventKind = event.LockLost
	// LockDetached is emitted when the Locker gives up a lock but leaves its keys on the nodes: after [Lock.Detach], or
	// when [Locker.Close] stops waiting for Unlock. Err matches ErrClosed if Close reports the lock as unreleased.
	LockDetached EventKind = event.LockDetached
	// ReleaseEnded is emitted when Unlock returns. Err is its result and Duration is its latency. The event is also
	// emitted when a multi-lock that spans several Lockers (multilock.Join) rolls back a failed attempt.
	ReleaseEnded EventKind = event.ReleaseEnded
)

// Overload events apply to the Locker as a whole. They are delivered with context.Background.
const (
	// OverloadStarted is emitted when the Locker stops acquiring locks because its renewals are falling behind. Err
	// matches [ErrOverloaded] and suggests a remedy.
	OverloadStarted EventKind = event.OverloadStarted
	// OverloadEnded is emitted when the renewal backlog has cleared and the Locker resumes acquiring locks.
	OverloadEnded EventKind = event.OverloadEnded
)

// Node events describe the node identified by the Node field. They are delivered with context.Background.
const (
	// NodeAdded is emitted for each node when a Locker is created. The node is considered up until another event
	// reports otherwise.
	NodeAdded EventKind = event.NodeAdded
	// NodeRemoved is emitted for each node when its Locker is closed.
	NodeRemoved EventKind = event.NodeRemoved
	// NodeDown is emitted when a node is unreachable or cannot vote, and the Locker continues without it. Err contains
	// the cause. The event is repeated if the Locker finds a different problem on the node that requires operator
	// action.
	//
	// A node that rejects writes, for example with OOM, MISCONF, NOREPLICAS or NOPERM, is reported after it has rejected a
	// lock request. It still receives all requests, including renewals and releases. If it rejects writes again within
	// 30 seconds, as a server at its memory limit does, it stays down until it has accepted them for 30 seconds.
	NodeDown EventKind = event.NodeDown
	// NodeQuarantined is emitted when a node is reachable but is not voting, either because it may have lost locks or
	// because one of its replicas has disconnected and may have been promoted by Sentinel. Err contains the reason and,
	// if known, the duration. The event is emitted when the quarantine first causes a request to be refused, when the
	// node reconnects after being down, or when it has waited five seconds for its catch-up after a quarantine or for a
	// replica's confirmation.
	NodeQuarantined EventKind = event.NodeQuarantined
	// NodeMayEvict is emitted when a node has an eviction policy, which means that it will stop voting when its memory
	// is full. Err identifies the policy and suggests a remedy. The event is emitted when the Locker first connects and
	// whenever the node switches to a policy that evicts keys.
	NodeMayEvict EventKind = event.NodeMayEvict
	// NodeGuardBypassed is emitted when this Locker uses [WithoutRestartGuard] on a node whose other clients rely on
	// the restart guard, which defeats their protection as well. Err suggests a remedy. The check runs when the Locker
	// is created and when the node reconnects. Each node is reported once.
	NodeGuardBypassed EventKind = event.NodeGuardBypassed
	// NodeHasReplicas is emitted when a node is a master with replicas but is not accessed through Sentinel or as part
	// of a cluster. Err suggests a remedy. Each node is reported once, if the restart guard is enabled, and once more
	// if its client later turns out to be unable to follow a failover. A failover behind the node's address can result
	// in two holders unless it meets the conditions in
	// https://github.com/quorumlock/redlock/blob/main/docs/safety.md#failover-behind-one-endpoint.
	NodeHasReplicas EventKind = event.NodeHasReplicas
	// ReleaseAbandoned is emitted when the Locker stops trying to delete keys that may remain on a node for longer than
	// [Locker.MaxTTL]. This happens when the Locker is closing, the node rejects the releases with a permanent error,
	// or too many releases are pending for the node. The node cannot grant the affected locks while their keys exist.
	// Err is an [*UnreleasedError] listing the lock names. Abandoned releases are collected for up to one second and
	// reported in a single event.
	ReleaseAbandoned EventKind = event.ReleaseAbandoned
	// NodeUp is emitted when a node that was down or quarantined can vote again, even if the application is idle.
	NodeUp EventKind = event.NodeUp
	// NodeSettled is emitted when a node has caught up after its quarantine, meaning that this Locker has set its token
	// floor: a number that the node's future fencing tokens must exceed. Token is the floor. Err is set if too few
	// other nodes are both reachable and known to have retained their token counters, for example if one of three nodes
	// loses its data while another is unreachable. In that case, token order depends on the nodes' clocks being
	// synchronized. Err is nil if all nodes respond and appear to be new. See
	// https://github.com/quorumlock/redlock/blob/main/docs/safety.md#clocks.
	NodeSettled EventKind = event.NodeSettled
)

// Event describes Locker activity and is passed to the functions registered with [WithObserver]. The documentation of
// each [EventKind] lists the fields that are set. All other fields are zero. Events never contain secrets such as
// passwords or lock values.
type Event struct {
	// Kind is the type of the event.
	Kind EventKind
	// ID identifies the acquisition and is unique within the process. All events for a lock share the same ID.
	ID uint64
	// Name is the name of the lock.
	Name string
	// Node identifies the node, in the same format as NodeError.Node.
	Node string
	// Token is the lock's fencing token or, for NodeSettled, the node's token floor.
	Token uint64
	// Rounds is the number of times the lock was requested from all nodes.
	Rounds int
	// Handed reports whether the previous holder handed off the lock directly, without a round of requests from this
	// Locker.
	Handed bool
	// Duration is how long the operation took.
	Duration time.Duration
	// Held is how long the lock was held, measured from when Lock returned.
	Held time.Duration
	// Err is the error returned by the operation, or the reason for the event. Its message may omit the lock name.
	Err error
}

// adaptObserver converts a user's observer to one that takes the internal events.
func adaptObserver(observer func(context.Context, Event)) func(context.Context, event.Event) {
	return func(ctx context.Context, e event.Event) {
		observer(ctx, Event{
			Kind:     EventKind(e.Kind),
			ID:       e.ID,
			Name:     e.Name,
			Node:     e.Node,
			Token:    e.Token,
			Rounds:   e.Rounds,
			Handed:   e.Handed,
			Duration: e.Duration,
			Held:     e.Held,
			Err:      e.Err,
		})
	}
}
