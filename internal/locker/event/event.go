// Package event delivers a Locker's events to the application's observer and to the log.
//
// [Event] and [Kind] mirror the public types of package redlock, which documents when each kind is emitted and which
// fields it sets. The observer receives every event. The log records only events that a caller cannot infer from a
// return value, and is written in the background (log.go).
package event

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// Kind says what has happened. It is an alias for string, and its constants are untyped, so that package redlock
// can give them its own type EventKind.
type Kind = string

// These are the kinds of events. Their texts are part of the public API.
const (
	AcquireStarted   = "acquire started"
	AcquireEnded     = "acquire ended"
	WaitStarted      = "wait started"
	WaitEnded        = "wait ended"
	TokenWrittenBack = "token written back"

	RenewEnded   = "renewal ended"
	LockLost     = "lock lost"
	LockDetached = "lock detached"
	ReleaseEnded = "release ended"

	OverloadStarted = "overload started"
	OverloadEnded   = "overload ended"

	NodeAdded       = "node added"
	NodeRemoved     = "node removed"
	NodeDown        = "node down"
	NodeQuarantined = "node quarantined"
	NodeMayEvict    = "node may evict"
	NodeUp          = "node up"
	NodeSettled     = "node settled"

	NodeGuardBypassed = "node guard bypassed"
	NodeHasReplicas   = "node has replicas"
	ReleaseAbandoned  = "release abandoned"
)

// Event has the same fields as redlock.Event.
type Event struct {
	Kind     Kind
	ID       uint64
	Name     string
	Node     string
	Token    uint64
	Rounds   int
	Handed   bool
	Duration time.Duration
	Held     time.Duration
	Err      error
}

// lastID is the latest event ID issued. All Lockers of the process share it, because they may share an observer.
var lastID atomic.Uint64

// NewID returns the ID for the events of one acquisition. It is never 0.
func NewID() uint64 { return lastID.Add(1) }

// Emitter sends a Locker's events to the user's observer function and to the log.
type Emitter struct {
	// Observer calls the functions given to WithObserver. It is nil if there are none.
	Observer func(context.Context, Event)

	// Logger is the logger given to WithLogger, or one that discards everything.
	Logger *slog.Logger

	// log is set by LogInBackground.
	log *backgroundLog
}

// AddObserver adds an observer, which gets each event after the earlier observers.
func (m *Emitter) AddObserver(observer func(context.Context, Event)) {
	earlier := m.Observer
	if earlier == nil {
		m.Observer = observer
		return
	}
	m.Observer = func(ctx context.Context, e Event) {
		earlier(ctx, e)
		observer(ctx, e)
	}
}

// Emit sends an event to the observer and to the log.
func (m *Emitter) Emit(ctx context.Context, e Event) {
	m.Observe(ctx, e)
	m.Log(ctx, e)
}

// Observe sends an event to the observer only.
func (m *Emitter) Observe(ctx context.Context, e Event) {
	if m.Observer != nil {
		m.Observer(ctx, e)
	}
}

// Log sends an event to the log only, if events of its kind are logged.
func (m *Emitter) Log(ctx context.Context, e Event) {
	level, logged := logLevel(&e)
	if !logged || !m.Logger.Enabled(ctx, level) {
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
	m.Logger.LogAttrs(ctx, level, "redlock: "+e.Kind, attrs...)
}

// logLevel returns the level at which an event is logged. logged is false for routine events, and for
// those that the caller learns from a return value anyway.
func logLevel(e *Event) (level slog.Level, logged bool) {
	switch e.Kind {
	case LockLost, NodeDown, NodeQuarantined, NodeMayEvict, NodeGuardBypassed, NodeHasReplicas,
		ReleaseAbandoned, OverloadStarted:
		return slog.LevelWarn, true
	case NodeSettled:
		if e.Err != nil {
			return slog.LevelWarn, true
		}
		return slog.LevelInfo, true
	case LockDetached:
		return slog.LevelWarn, e.Err != nil
	case NodeUp, OverloadEnded:
		return slog.LevelInfo, true
	case TokenWrittenBack:
		return slog.LevelDebug, true
	case RenewEnded:
		// A failed renewal is logged only at debug level. If the lock is lost as a result, LockLost gives the warning.
		return slog.LevelDebug, e.Err != nil
	}
	return 0, false
}
