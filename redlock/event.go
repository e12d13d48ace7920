package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/event"
)

// EventKind says what an [Event] reports. Its value is a short text, such as "acquire started".
type EventKind string

// These events are about a call that takes a lock. They have the ctx of the call. Every AcquireStarted
// is followed by an AcquireEnded, and every WaitStarted by a WaitEnded.
const (
	// AcquireStarted reports that a call that takes a lock has begun, such as Lock, TryLock, Do or
	// Resume. ID and Name are set. There is no event for a call that returns a nested handle, or
	// that is refused before it asks the nodes: because of its name or options, or because ctx
	// descends from a lock on the same name.
	AcquireStarted EventKind = event.AcquireStarted
	// AcquireEnded reports that a call that takes a lock is returning. If it has the lock, Err is
	// nil and Token is set. Rounds and Duration cover the whole call. Handed says whether the
	// previous holder handed the lock over.
	AcquireEnded EventKind = event.AcquireEnded
	// WaitStarted reports that a call cannot have its lock now, and waits. Err says why.
	WaitStarted EventKind = event.WaitStarted
	// WaitEnded reports that a call has stopped waiting. This event comes just before AcquireEnded,
	// with the same Err and Rounds. Duration is the time spent waiting.
	WaitEnded EventKind = event.WaitEnded
	// TokenWrittenBack reports that the nodes had different tokens for a lock, so that a second
	// round trip was needed.
	TokenWrittenBack EventKind = event.TokenWrittenBack
)

// These events are about a lock that is held. They have the ID of its acquisition, its Name and its
// Token. Each lock ends with exactly one LockLost, LockDetached or ReleaseEnded, whose field Held says
// how long the lock was held. The events of Extend and Unlock have the ctx of that call. The other
// events have a ctx with the values of the ctx that was given to Lock.
const (
	// RenewEnded reports that the nodes have answered a renewal or an Extend, which took Duration.
	// If Err is set, the lock was not extended. After ErrNoQuorum the nodes are asked again,
	// whereas ErrLost is final.
	RenewEnded EventKind = event.RenewEnded
	// LockLost reports that a lock's time has run out, or that its value is gone from the nodes.
	// Err is the result of [Lock.Reason].
	LockLost EventKind = event.LockLost
	// LockForgotten reports that the program has dropped a Lock without calling Unlock. The lock is
	// not renewed any more, and is lost at its Until.
	LockForgotten EventKind = event.LockForgotten
	// LockDetached reports that [Lock.Detach] has given a lock up and left its keys on the nodes.
	LockDetached EventKind = event.LockDetached
	// ReleaseEnded reports that Unlock is returning Err, and has taken Duration. If Close released
	// the lock, Err is ErrClosed and Duration is 0, and the nodes may not have confirmed the
	// release yet. The event also comes when a set of several Lockers (multilock.Join) releases the
	// locks of a failed attempt.
	ReleaseEnded EventKind = event.ReleaseEnded
)

// These events are about the whole Locker. Their ctx is context.Background.
const (
	// OverloadStarted reports that the Locker takes no new locks, because its renewals are late. Err
	// matches [ErrOverloaded], and says what to do.
	OverloadStarted EventKind = event.OverloadStarted
	// OverloadEnded reports that no renewal waits any more, so that the Locker takes locks again.
	OverloadEnded EventKind = event.OverloadEnded
)

// These events are about the node that the field Node names. Their ctx is context.Background. For nodes
// given to [NewNodes] there are only NodeAdded, NodeSettled and NodeRemoved.
const (
	// NodeAdded reports that a Locker was made with this node. The node counts as up until another
	// event says otherwise.
	NodeAdded EventKind = event.NodeAdded
	// NodeRemoved reports that the Locker of this node was closed.
	NodeRemoved EventKind = event.NodeRemoved
	// NodeDown reports that the node does not answer or cannot vote, so that the Locker goes on
	// without it. Err says why. The event comes again if the node turns out to have another fault
	// that an operator must correct.
	NodeDown EventKind = event.NodeDown
	// NodeQuarantined reports that the node answers but does not vote. Either it may have forgotten
	// locks, or Sentinel may have promoted a replica that the node has lost sight of. Err says why
	// and, if known, for how long. The event comes with the first request that the node refuses for
	// this reason, or when a node that was down is back.
	NodeQuarantined EventKind = event.NodeQuarantined
	// NodeMayEvict reports that the node has an eviction policy, and so loses its vote when its
	// memory is full. Err names the policy and says what to do. The event comes when the Locker
	// first connects, and when the policy changes to one that evicts.
	NodeMayEvict EventKind = event.NodeMayEvict
	// NodeGuardBypassed reports that other clients use the node with the restart guard, while this
	// Locker has [WithoutRestartGuard] and so voids the guard for them too. Err says what to do. The
	// Locker looks when it is made and when the node is back, and reports each node once.
	NodeGuardBypassed EventKind = event.NodeGuardBypassed
	// NodeHasReplicas reports that the node is a master with replicas, but is reached neither through
	// Sentinel nor as part of a cluster. A failover behind its address can give one lock to two clients.
	// Err says what to do. A Locker with the restart guard reports each node once.
	NodeHasReplicas EventKind = event.NodeHasReplicas
	// ReleaseAbandoned reports that the Locker has stopped trying to delete keys on the node that may
	// outlive the [Locker.MaxTTL]: it is being closed, the node rejects the releases for good, or too
	// many wait for the node. While such a key lasts, the node does not vote for its name. Err is an
	// [*UnreleasedError] with the names, which are collected for up to a second.
	ReleaseAbandoned EventKind = event.ReleaseAbandoned
	// NodeUp reports that the node answers again and is not in quarantine, or that its quarantine
	// is over.
	NodeUp EventKind = event.NodeUp
	// NodeSettled reports the catch-up of a node: its quarantine is over, and this Locker has given
	// it a token floor: a number that its tokens must stay above. Token is that floor. Err is set
	// if too few other nodes answer and are sure to have kept their tokens. Whether tokens still rise
	// then depends on the clocks of the nodes. Err is nil if all nodes answer and look new.
	NodeSettled EventKind = event.NodeSettled
)

// Event is what a Locker reports to the function of [WithObserver]. Fields that the documentation
// of its Kind does not mention are zero. An Event contains no secret: no password, and no lock
// value.
type Event struct {
	// Kind says what has happened.
	Kind EventKind
	// ID is the number of the acquisition, unique in this process. All events of one lock
	// have the same ID.
	ID uint64
	// Name is the name of the lock.
	Name string
	// Node is the name of the node, as in a NodeError.
	Node string
	// Token is the fencing token of the lock, or the token floor of a node after its catch-up.
	Token uint64
	// Rounds is how often all nodes were asked for the lock.
	Rounds int
	// Handed is true if the previous holder handed the lock over, without a round of this Locker.
	Handed bool
	// Duration is how long the operation took.
	Duration time.Duration
	// Held is how long the lock was held, counted from the return of Lock.
	Held time.Duration
	// Err is the error of the operation, or the reason for the event.
	Err error
}

// adaptObserver converts a user's observer to one that takes the internal events.
func adaptObserver(observer func(context.Context, Event)) func(context.Context, event.Event) {
	if observer == nil {
		return nil
	}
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
