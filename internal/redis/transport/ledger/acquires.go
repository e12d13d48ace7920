package ledger

import (
	"iter"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Acquire is the record of a request that may store a lock value: an acquire, a resume, or a renewal that restores a
// missing key. The caller provides a zero Acquire as a field of each call, so that tracking needs no allocation.
type Acquire[C any] struct {
	// call is the queued or in-flight call. It is nil in a record that Unanswered has created.
	call *C
	// gaveUpWaitingAt and ttl are set only for an unanswered request. Its record expires ttl after gaveUpWaitingAt.
	gaveUpWaitingAt time.Time
	ttl             time.Duration
	// otherRequestMaySetValue is true if another request may set the same lock value. A successful release is then not
	// final, because the other request may still set the value afterwards.
	otherRequestMaySetValue bool
}

// Values yields the lock value of a request, or the value of each lock if the request has several.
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

// Track records the values that a newly queued call may set, so that a release can tell whether its key may still be
// created. It ignores a request that cannot set a key. A value that is already tracked keeps its earlier record.
func (l *Ledger[C]) Track(acquire *Acquire[C], req *protocol.Request, call *C) {
	if !protocol.MaySetKey(req) {
		return
	}
	acquire.call = call
	acquire.otherRequestMaySetValue = protocol.IsExtension(req.Op) // A renewal's value may be in the key already.
	for value := range Values(req) {
		if earlier := l.unconfirmed[value]; earlier != nil {
			earlier.otherRequestMaySetValue = true
			acquire.otherRequestMaySetValue = true
		} else {
			l.unconfirmed[value] = acquire
		}
	}
}

// Untrack records that a call can no longer set a key, because it was answered or will not be sent. It keeps the record
// of any other request with the same value.
func (l *Ledger[C]) Untrack(acquire *Acquire[C], req *protocol.Request) {
	if !protocol.MaySetKey(req) {
		return
	}
	for value := range Values(req) {
		if l.unconfirmed[value] == acquire {
			delete(l.unconfirmed, value)
		}
	}
}

// Unanswered records that a tracked request was sent but got no reply, so the server may execute it at any time.
// willBeResent is true if the caller is about to send a second copy. Unanswered returns the time at which to call
// [Ledger.ExpireAcquires].
//
// The values get a new record that is independent of the call. The call can therefore be freed or reused, and calling
// Untrack after the reply to a second copy leaves the first copy tracked.
func (l *Ledger[C]) Unanswered(acquire *Acquire[C], req *protocol.Request, willBeResent bool, now time.Time) time.Time {
	acquire.otherRequestMaySetValue = acquire.otherRequestMaySetValue || willBeResent
	unanswered := &Acquire[C]{gaveUpWaitingAt: now, ttl: req.TTL, otherRequestMaySetValue: acquire.otherRequestMaySetValue}
	for value := range Values(req) {
		l.unconfirmed[value] = unanswered
	}
	return now.Add(req.TTL)
}

// CallOf returns the queued or in-flight call that is tracked for a value. The call is nil if the value is not tracked
// or its request went unanswered. isOnlyRequest is false if another request may set, or may have set, the same value.
func (l *Ledger[C]) CallOf(value string) (call *C, isOnlyRequest bool) {
	if acquire := l.unconfirmed[value]; acquire != nil {
		return acquire.call, !acquire.otherRequestMaySetValue
	}
	return nil, false
}

// ExpireAcquires forgets unanswered acquires whose TTL has passed and that have no pending release,
// as after a Detach. It returns when the next such acquire expires, or the zero time.
func (l *Ledger[C]) ExpireAcquires(now time.Time) (next time.Time) {
	for value, acquire := range l.unconfirmed {
		if acquire.gaveUpWaitingAt.IsZero() || l.pending[value] != nil {
			continue
		}
		if expiry := acquire.gaveUpWaitingAt.Add(acquire.ttl); expiry.After(now) {
			next = Earliest(next, expiry)
		} else {
			delete(l.unconfirmed, value)
		}
	}
	return next
}
