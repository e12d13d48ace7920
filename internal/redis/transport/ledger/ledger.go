// Package ledger decides which releases must be retried on one Redis node, so that a lost or delayed request does not
// leave a key behind (rule R5 in docs/internals/rules.md). A lock is identified by its value: the random string that
// its holder stores in the key. A [Ledger] keeps three kinds of records.
//
// An unconfirmed acquire is a request that may still store a value, because it is queued, in flight, or was never
// answered. See [Ledger.Track], [Ledger.Untrack] and [Ledger.Unanswered].
//
// A pending release must be retried, because it failed or because an unconfirmed acquire may arrive after it. The
// caller reports each attempt to [Ledger.Failed] or [Ledger.Answered], and gets the retries from [Ledger.StartDue]. A
// release is abandoned if it will not be retried although the key may still exist.
//
// A recent release has succeeded, but a failover may undo it. See [Ledger.Remember] and [Ledger.Review].
//
// The package does no I/O and reads no clock. The caller passes in the time, sends the requests and runs the timers.
package ledger

import (
	"maps"
	"time"
)

// Ledger holds the records of one node. It is not safe for concurrent use. C is the caller's type for a call, which is
// a request that is queued or in flight. The Ledger only stores calls for [Ledger.CallOf].
type Ledger[C any] struct {
	// unconfirmed maps a lock value to the request that may still set it on the server. That request is queued,
	// in flight, or was sent and never answered.
	unconfirmed map[string]*Acquire[C]
	// pending maps a lock value to the release that must be retried.
	pending map[string]*pendingRelease
	// lastSequenceNumber is the sequence number of the newest pending release.
	lastSequenceNumber int
	// recent holds the confirmed releases that a failover may undo, oldest first.
	recent []recentRelease
}

// New returns an empty Ledger.
func New[C any]() *Ledger[C] {
	return &Ledger[C]{unconfirmed: make(map[string]*Acquire[C]), pending: make(map[string]*pendingRelease)}
}

// AcquireCount returns the number of lock values that have an unconfirmed acquire.
func (l *Ledger[C]) AcquireCount() int { return len(l.unconfirmed) }

// ReleaseCount returns the number of pending releases.
func (l *Ledger[C]) ReleaseCount() int { return len(l.pending) }

// Tracks reports whether a lock value has an unconfirmed acquire or a pending release.
func (l *Ledger[C]) Tracks(value string) bool {
	return l.unconfirmed[value] != nil || l.pending[value] != nil
}

// HasPendingRelease reports whether the release of a value is being retried.
func (l *Ledger[C]) HasPendingRelease(value string) bool { return l.pending[value] != nil }

// Restart makes all pending releases due and resets their backoff. Call it when the server responds again after an
// outage or a stall. The server may only now execute an old, unanswered acquire, so all TTLs are counted from now.
func (l *Ledger[C]) Restart(now time.Time) {
	for _, acquire := range l.unconfirmed {
		if !acquire.gaveUpWaitingAt.IsZero() {
			acquire.gaveUpWaitingAt = now
		}
	}
	for _, p := range l.pending {
		p.lastUnansweredAt = now
		p.retryDelay = minReleaseRetryDelay
		p.dueAt = now
	}
}

// Trim rebuilds the maps to free the memory that they grew to during an outage. It keeps all records.
func (l *Ledger[C]) Trim() {
	// maps.Clone would keep the capacity.
	l.pending = maps.Collect(maps.All(l.pending))
	l.unconfirmed = maps.Collect(maps.All(l.unconfirmed))
	// The values of an unanswered multi-lock share a record. Separate them, so that a later request for one value does
	// not cause retries for the others.
	for value, acquire := range l.unconfirmed {
		if !acquire.gaveUpWaitingAt.IsZero() {
			l.unconfirmed[value] = new(*acquire)
		}
	}
}

// Earliest returns the earlier of two times. A zero time means never.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
