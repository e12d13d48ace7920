package held

import (
	"context"
	"log/slog"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/quorum"
)

// eventContext is the context of an event that belongs to no running call, such as a renewal. It has the values of
// the call that took the lock. The library must not read them, because a framework may have reused that call's context.
type eventContext struct{ context.Context }

// OutlivesCall tells the otel module not to read this context. That module has versions of its own, so it looks for
// a method of this name instead of importing this package.
func (eventContext) OutlivesCall() {}

// eventState defers a lock's events so that an observer sees AcquireEnded first. Lock.mu guards all fields except id.
type eventState struct {
	// id is the ID of the lock's events. It is 0 if the Locker has no observer, and never changes.
	id uint64

	// announced is true once AcquireEnded has been emitted. Until then, the lock's other events are queued in deferred.
	announced bool
	deferred  []func()
}

// deferLocked queues an event for Announce to emit. It is a separate function so that only deferred events are copied
// to the heap.
func (s *eventState) deferLocked(ctx context.Context, events *event.Emitter, e event.Event) {
	s.deferred = append(s.deferred, func() { events.Emit(ctx, e) })
}

// announceLocked stops deferring events and returns the deferred ones. The caller must release Lock.mu before it emits
// them, because an observer may call the lock's methods.
func (s *eventState) announceLocked() []func() {
	deferred := s.deferred
	s.deferred = nil
	s.announced = true
	return deferred
}

// emit fills in the lock's fields of an event, and emits it. Until Announce is called, emit only stores the event,
// so that it never comes before AcquireEnded. A lock can end that early, for example while the other locks of
// its set are still being acquired.
func (l *Lock) emit(ctx context.Context, e event.Event) {
	events := &l.settings().Events
	observed := l.events.id != 0
	l.mu.Lock()
	e.ID = l.events.id
	e.Name = l.name
	e.Token = l.claim.Token()
	if observed {
		e.Held = time.Since(l.acquiredAtOnGoClock)
	}
	deferred := observed && !l.events.announced
	if deferred {
		l.events.deferLocked(ctx, events, e)
	}
	l.mu.Unlock()
	if !deferred {
		events.Emit(ctx, e)
	}
}

// Announce emits the events that were held back until the lock's AcquireEnded event. The caller has just emitted
// that event.
func (l *Lock) Announce() {
	l.mu.Lock()
	deferred := l.events.announceLocked()
	l.mu.Unlock()
	for _, emit := range deferred {
		emit()
	}
}

// emitRenewal emits the result of an extension. The result is not logged if the extension before it has
// failed too, so that an outage does not flood the log.
func (l *Lock) emitRenewal(ctx context.Context, bid *claim.Bid, previousFailed bool) {
	events := &l.settings().Events
	if events.Observer == nil && !events.Logger.Enabled(ctx, slog.LevelDebug) {
		return
	}
	e := event.Event{
		Kind:     event.RenewEnded,
		ID:       l.events.id,
		Name:     l.name,
		Token:    bid.Request.Token,
		Duration: l.now().Sub(bid.Start),
	}
	if outcome := bid.Outcome(); outcome == quorum.Held {
		e.Err = errs.ErrLost
	} else if outcome != quorum.Won {
		e.Err = bid.Tally().RoundError()
	}
	events.Observe(ctx, e)
	if !previousFailed {
		events.Log(ctx, e)
	}
}
