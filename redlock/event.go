package redlock

import (
	"context"
	"log/slog"
	"time"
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
	AcquireStarted EventKind = "acquire started"
	// AcquireEnded: the call returns. If the lock is held, Err is nil and Token is set.
	// Rounds and Duration cover the whole call. Handed says that the last holder handed
	// the lock over.
	AcquireEnded EventKind = "acquire ended"
	// WaitStarted: the call has found that it cannot have the lock now, and waits. Err
	// says why.
	WaitStarted EventKind = "wait started"
	// WaitEnded: the call has stopped waiting. This event comes just before AcquireEnded,
	// with the same Err and Rounds. Duration is the time spent waiting.
	WaitEnded EventKind = "wait ended"
	// TokenWrittenBack: the nodes had different tokens for a lock, and a second round
	// trip was needed.
	TokenWrittenBack EventKind = "token written back"
)

// Events of a lock that is held. ID is that of the acquisition; Name and Token are set.
// Each lock ends with exactly one LockLost, LockDetached or ReleaseEnded, and Held there
// says how long it was held. The events of Extend and Unlock have the ctx of that call.
// The others have a ctx with the values of the one given to Lock.
const (
	// RenewEnded: the nodes have answered a renewal or an Extend, after Duration. With an
	// Err the lock was not extended: after ErrNoQuorum the nodes are asked again, ErrLost
	// is final.
	RenewEnded EventKind = "renewal ended"
	// LockLost: the lock's time ran out, or its value was gone from the nodes. Err is the
	// Reason.
	LockLost EventKind = "lock lost"
	// LockForgotten: the program dropped a Lock without Unlock. It is not renewed any
	// more, and is lost at its Until.
	LockForgotten EventKind = "lock forgotten"
	// LockDetached: Detach gave the lock up and kept its keys.
	LockDetached EventKind = "lock detached"
	// ReleaseEnded: Unlock returns Err, after Duration. If Close released the lock, Err
	// is ErrClosed and Duration is 0; the nodes may not have confirmed the release yet.
	// A set of several Lockers (multilock.Join) also releases what it took in vain.
	ReleaseEnded EventKind = "release ended"
)

// Events of a node, which is in Node. Their ctx is context.Background. For nodes given to
// NewNodes there are only NodeAdded, NodeSettled and NodeRemoved.
const (
	// NodeAdded: a Locker was made with this node. The node counts as up until another
	// event says otherwise.
	NodeAdded EventKind = "node added"
	// NodeRemoved: the Locker was closed.
	NodeRemoved EventKind = "node removed"
	// NodeDown: the node does not answer, or cannot vote, and is left out. Err says why. The
	// event comes again if the node is found to have another fault that somebody must mend.
	NodeDown EventKind = "node down"
	// NodeQuarantined: the node answers but does not vote, since it may have forgotten
	// locks, or since Sentinel may have promoted a replica that it has lost sight of. Err
	// says why and, if known, for how long. The event comes with the first request that
	// the node refuses for this reason, or when a node that was down is back.
	NodeQuarantined EventKind = "node quarantined"
	// NodeMayEvict: the node has an eviction policy, so it loses its vote when its memory
	// is full. Err names the policy and says what to do. The event comes when the Locker
	// first connects, and when the policy changes to one that evicts.
	NodeMayEvict EventKind = "node may evict"
	// NodeUp: the node answers again and is not in quarantine, or its quarantine is over.
	NodeUp EventKind = "node up"
	// NodeSettled: the quarantine of a node is over, and this Locker has told it above
	// which token it must stay. That number is in Token. An Err says that too few other
	// nodes could be asked for their tokens. Whether tokens still rise then depends on
	// the clocks of the nodes.
	NodeSettled EventKind = "node settled"
)

// Event is something that happened. Fields that its kind does not mention are zero. An
// Event holds no secret: no password, and no lock value.
type Event struct {
	Kind EventKind
	// ID is the number of the acquisition, unique in this process. All events of one lock
	// have the same ID.
	ID       uint64
	Name     string // of the lock
	Node     string // the node's name, as in a NodeError
	Token    uint64
	Rounds   int           // how often all nodes were asked for the lock
	Handed   bool          // the last holder handed the lock over, without a round of this Locker
	Duration time.Duration // how long the operation took
	Held     time.Duration // counted from the return of Lock
	Err      error
}

// emit sends an event to the observer and the log.
func (l *Locker) emit(ctx context.Context, e Event) {
	l.observe(ctx, e)
	l.log(ctx, e)
}

func (l *Locker) observe(ctx context.Context, e Event) {
	if l.cfg.observe != nil {
		l.cfg.observe(ctx, e)
	}
}

func (l *Locker) log(ctx context.Context, e Event) {
	level, logged := e.level()
	if !logged || !l.cfg.log.Enabled(ctx, level) {
		return
	}
	attrs := make([]slog.Attr, 0, 4)
	if e.Name != "" {
		attrs = append(attrs, slog.String("name", e.Name))
	}
	if e.Node != "" {
		attrs = append(attrs, slog.String("node", e.Node))
	}
	if e.Token != 0 {
		attrs = append(attrs, slog.Uint64("token", e.Token))
	}
	if e.Err != nil {
		attrs = append(attrs, slog.Any("error", e.Err))
	}
	l.cfg.log.LogAttrs(ctx, level, "redlock: "+string(e.Kind), attrs...)
}

// level is the log level of an event. logged is false for what the caller learns from a
// return value anyway, and for what is normal.
func (e *Event) level() (level slog.Level, logged bool) {
	switch e.Kind {
	case LockLost, LockForgotten, NodeDown, NodeQuarantined, NodeMayEvict:
		return slog.LevelWarn, true
	case NodeSettled:
		if e.Err != nil {
			return slog.LevelWarn, true
		}
		return slog.LevelInfo, true
	case NodeUp:
		return slog.LevelInfo, true
	case TokenWrittenBack:
		return slog.LevelDebug, true
	case RenewEnded: // if the lock is lost, LockLost is logged
		return slog.LevelDebug, e.Err != nil
	}
	return 0, false
}
