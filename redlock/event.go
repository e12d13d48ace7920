package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/event"
)

// EventKind says what happened.
type EventKind string

// Events of a call that takes a lock. They have the ctx of the call. Every AcquireStarted
// is followed by an AcquireEnded, and every WaitStarted by a WaitEnded.
const (
	// AcquireStarted: a call that takes a lock has begun, such as Lock, TryLock, Do or
	// Resume. ID and Name are set. There is no event for a call that nests, or that is
	// refused before it asks the nodes: because of its name or options, or because ctx
	// descends from a lock on the same name.
	AcquireStarted EventKind = event.AcquireStarted
	// AcquireEnded: the call returns. If the lock is held, Err is nil and Token is set.
	// Rounds and Duration cover the whole call. Handed says that the last holder handed
	// the lock over.
	AcquireEnded EventKind = event.AcquireEnded
	// WaitStarted: the call has found that it cannot have the lock now, and waits. Err
	// says why.
	WaitStarted EventKind = event.WaitStarted
	// WaitEnded: the call has stopped waiting. This event comes just before AcquireEnded,
	// with the same Err and Rounds. Duration is the time spent waiting.
	WaitEnded EventKind = event.WaitEnded
	// TokenWrittenBack: the nodes had different tokens for a lock, and a second round
	// trip was needed.
	TokenWrittenBack EventKind = event.TokenWrittenBack
)

// Events of a lock that is held. ID is that of the acquisition; Name and Token are set.
// Each lock ends with exactly one LockLost, LockDetached or ReleaseEnded, and Held there
// says how long it was held. The events of Extend and Unlock have the ctx of that call.
// The others have a ctx with the values of the one given to Lock.
const (
	// RenewEnded: the nodes have answered a renewal or an Extend, after Duration. With an
	// Err the lock was not extended: after ErrNoQuorum the nodes are asked again, ErrLost
	// is final.
	RenewEnded EventKind = event.RenewEnded
	// LockLost: the lock's time ran out, or its value was gone from the nodes. Err is the
	// Reason.
	LockLost EventKind = event.LockLost
	// LockForgotten: the program dropped a Lock without Unlock. It is not renewed any
	// more, and is lost at its Until.
	LockForgotten EventKind = event.LockForgotten
	// LockDetached: Detach gave the lock up and kept its keys.
	LockDetached EventKind = event.LockDetached
	// ReleaseEnded: Unlock returns Err, after Duration. If Close released the lock, Err
	// is ErrClosed and Duration is 0; the nodes may not have confirmed the release yet.
	// A set of several Lockers (multilock.Join) also releases what it took in vain.
	ReleaseEnded EventKind = event.ReleaseEnded
)

// Events of a node, which is in Node. Their ctx is context.Background. For nodes given to
// NewNodes there are only NodeAdded, NodeSettled and NodeRemoved.
const (
	// NodeAdded: a Locker was made with this node. The node counts as up until another
	// event says otherwise.
	NodeAdded EventKind = event.NodeAdded
	// NodeRemoved: the Locker was closed.
	NodeRemoved EventKind = event.NodeRemoved
	// NodeDown: the node does not answer, or cannot vote, and is left out. Err says why. The
	// event comes again if the node is found to have another fault that somebody must mend.
	NodeDown EventKind = event.NodeDown
	// NodeQuarantined: the node answers but does not vote, since it may have forgotten
	// locks, or since Sentinel may have promoted a replica that it has lost sight of. Err
	// says why and, if known, for how long. The event comes with the first request that
	// the node refuses for this reason, or when a node that was down is back.
	NodeQuarantined EventKind = event.NodeQuarantined
	// NodeMayEvict: the node has an eviction policy, so it loses its vote when its memory
	// is full. Err names the policy and says what to do. The event comes when the Locker
	// first connects, and when the policy changes to one that evicts.
	NodeMayEvict EventKind = event.NodeMayEvict
	// NodeUp: the node answers again and is not in quarantine, or its quarantine is over.
	NodeUp EventKind = event.NodeUp
	// NodeSettled: the quarantine of a node is over, and this Locker has told it above
	// which token it must stay. That number is in Token. An Err says that too few other
	// nodes could be asked for their tokens. Whether tokens still rise then depends on
	// the clocks of the nodes.
	NodeSettled EventKind = event.NodeSettled
)

// Event is something that happened. Fields that its kind does not mention are zero. An
// Event holds no secret: no password, and no lock value.
type Event struct {
	Kind EventKind
	// ID is the number of the acquisition, unique in this process. All events of one lock
	// have the same ID.
	ID uint64
	// Name is the name of the lock.
	Name string
	// Node is the name of the node, as in a NodeError.
	Node string
	// Token is the fencing token of the lock, or the token floor of a node that has settled.
	Token uint64
	// Rounds is how often all nodes were asked for the lock.
	Rounds int
	// Handed is true if the previous holder handed the lock over, without a round of this Locker.
	Handed bool
	// Duration is how long the operation took.
	Duration time.Duration
	// Held is how long the lock was held, counted from the return of Lock.
	Held time.Duration
	Err  error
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
