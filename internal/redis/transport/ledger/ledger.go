// Package ledger knows which values one node may still set, and which releases it has to be sent again (R5). It does no
// I/O, reads no clock and has no mutex: what has happened and the time go in, what to do comes out.
package ledger

import (
	"maps"
	"time"
)

// Ledger is the record of one node. C is its user's type for a request under way, into which it never looks.
type Ledger[C any] struct {
	// unconfirmed maps a lock value to the request that may still set it on the server. That request is queued,
	// in flight, or was sent and never answered.
	unconfirmed map[string]*Acquire[C]
	// pending holds the releases that have to be sent again, by their value.
	pending map[string]*pendingRelease
	// lastSequenceNumber is the serial number of the newest of those.
	lastSequenceNumber int
	// recent are the confirmed releases that a failover may undo, the oldest first.
	recent []recentRelease
}

// New returns an empty Ledger.
func New[C any]() *Ledger[C] {
	return &Ledger[C]{unconfirmed: make(map[string]*Acquire[C]), pending: make(map[string]*pendingRelease)}
}

// AcquireCount returns the number of values that the node may still set.
func (l *Ledger[C]) AcquireCount() int { return len(l.unconfirmed) }

// ReleaseCount returns the number of pending releases.
func (l *Ledger[C]) ReleaseCount() int { return len(l.pending) }

// Tracks reports whether the node may still set a value, or has to repeat its release.
func (l *Ledger[C]) Tracks(value string) bool {
	return l.unconfirmed[value] != nil || l.pending[value] != nil
}

// HasPendingRelease reports whether the release of a value is being retried.
func (l *Ledger[C]) HasPendingRelease(value string) bool { return l.pending[value] != nil }

// Restart makes all pending releases due, because the server is back. It may execute an old, unanswered acquire only
// now, so the TTLs of those acquires are counted from now.
func (l *Ledger[C]) Restart(now time.Time) {
	for _, a := range l.unconfirmed {
		if !a.gaveUpWaitingAt.IsZero() {
			a.gaveUpWaitingAt = now
		}
	}
	for _, p := range l.pending {
		p.lastUnansweredAt = now
		p.retryDelay = minReleaseRetryDelay
		p.dueAt = now
	}
}

// Trim frees the memory that an outage has left. maps.Clone would keep the size.
func (l *Ledger[C]) Trim() {
	l.pending = maps.Collect(maps.All(l.pending))
	l.unconfirmed = maps.Collect(maps.All(l.unconfirmed))
}

// earliest returns the earlier of two times. A zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
