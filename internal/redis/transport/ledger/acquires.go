package ledger

import (
	"iter"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Acquire is the entry of a request that may set values. It is a field of its call, so that it costs no allocation.
type Acquire[C any] struct {
	// call is nil once the node has stopped waiting for the result.
	call *C
	// gaveUpWaitingAt is when that was, and ttl is then that of the request.
	gaveUpWaitingAt time.Time
	ttl             time.Duration
	// otherRequestMaySetValue is true if another request may set the same lock value. A successful release is then not
	// final, because the other request may still set the value afterwards.
	otherRequestMaySetValue bool
}

// Values yields the lock values that a request is about.
func Values(req *protocol.Request) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !protocol.HasEntries(req.Op) {
			yield(req.Value)
			return
		}
		for _, entry := range req.All {
			if !yield(entry.Value) {
				return
			}
		}
	}
}

// Track records the values that a call may set, so that their releases can tell whether it may still take effect.
func (l *Ledger[C]) Track(a *Acquire[C], req *protocol.Request, call *C) {
	if !protocol.MaySetKey(req) {
		return
	}
	a.call = call
	a.otherRequestMaySetValue = protocol.IsExtension(req.Op) // A renewal's value may be in the key already.
	for value := range Values(req) {
		if earlier := l.unconfirmed[value]; earlier != nil {
			earlier.otherRequestMaySetValue = true
			a.otherRequestMaySetValue = true
		} else {
			l.unconfirmed[value] = a
		}
	}
}

// Untrack records that a call can no longer set a key. An entry that belongs to another call with the same value stays.
func (l *Ledger[C]) Untrack(a *Acquire[C], req *protocol.Request) {
	if !protocol.MaySetKey(req) {
		return
	}
	for value := range Values(req) {
		if l.unconfirmed[value] == a {
			delete(l.unconfirmed, value)
		}
	}
}

// Unanswered records that a request was sent and got no reply, so that it may set its values at any time. The new entry
// keeps no call in memory, and the reply to a second copy does not settle it. It expires at the time returned.
func (l *Ledger[C]) Unanswered(a *Acquire[C], req *protocol.Request, isSentAgain bool, now time.Time) time.Time {
	a.otherRequestMaySetValue = a.otherRequestMaySetValue || isSentAgain
	lost := &Acquire[C]{gaveUpWaitingAt: now, ttl: req.TTL, otherRequestMaySetValue: a.otherRequestMaySetValue}
	for value := range Values(req) {
		l.unconfirmed[value] = lost
	}
	return now.Add(req.TTL)
}

// CallOf returns the call, queued or in flight, that is tracked for a value, or nil. Unless isAlone, others may set it too.
func (l *Ledger[C]) CallOf(value string) (call *C, isAlone bool) {
	if a := l.unconfirmed[value]; a != nil {
		return a.call, !a.otherRequestMaySetValue
	}
	return nil, false
}

// ExpireAcquires forgets unanswered acquires whose TTL has passed and that have no pending release,
// as after a Detach. It returns when the next such acquire expires, or the zero time.
func (l *Ledger[C]) ExpireAcquires(now time.Time) (next time.Time) {
	for value, a := range l.unconfirmed {
		if a.gaveUpWaitingAt.IsZero() || l.pending[value] != nil {
			continue
		}
		if expiry := a.gaveUpWaitingAt.Add(a.ttl); expiry.After(now) {
			next = earliest(next, expiry)
		} else {
			delete(l.unconfirmed, value)
		}
	}
	return next
}
