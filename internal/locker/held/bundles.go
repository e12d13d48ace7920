package held

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/held/backlog"
)

// dueRenewal is a renewal or a short renewal in the backlog.
type dueRenewal struct {
	lock    *Lock
	prepare prepareRenewal
}

// prepareRenewal makes the request for a renewal that is due, or returns nil. The caller holds the lock's mutex.
type prepareRenewal func(l *Lock, now time.Time) *claim.Bid

func newBacklog(group *broadcast.Group, setOverloaded func(bool)) *backlog.Backlog[dueRenewal] {
	maxBundleSize := func() int { return claim.MaxBundleSize(group) }
	return backlog.New(group.Clock.Now, maxBundleSize, makeBundles, setOverloaded)
}

func (t *Table) onRenewalsDue(due []*Lock) {
	t.addToBacklog(due, (*Lock).newRenewalLocked, func(l *Lock) time.Duration { return l.ttl })
}

func (t *Table) onShortRenewalsDue(due []*Lock) {
	t.addToBacklog(due, (*Lock).newShortRenewalLocked, func(*Lock) time.Duration { return t.group.MaxTTL() })
}

// addToBacklog gives the renewals that are due to the backlog. ttlOf returns the TTL for which a lock is renewed.
func (t *Table) addToBacklog(due []*Lock, prepare prepareRenewal, ttlOf func(*Lock) time.Duration) {
	now := t.group.Clock.Now()
	renewals := make([]backlog.Renewal[dueRenewal], len(due))
	for i, l := range due {
		renewals[i] = backlog.Renewal[dueRenewal]{
			Item:         dueRenewal{lock: l, prepare: prepare},
			Deadline:     l.renewalDeadline(now),
			OverloadedAt: now.Add(t.maxRenewalDelay(ttlOf(l))),
		}
	}
	t.backlog.Add(renewals...)
}

// maxRenewalDelay returns how long a renewal may wait in the backlog before the Locker counts as overloaded. It is far
// less than the lock could bear, because the newest locks add their load only a third of the TTL later.
// A brief lock counts as one of two node timeouts, or it would take every burst of other renewals for an overload.
func (t *Table) maxRenewalDelay(ttl time.Duration) time.Duration {
	return max(ttl, 2*t.group.Settings.NodeTimeout) / 20
}

// renewalDeadline returns when the renewal that is due now would be too late. Only an urgent check must end
// within a quarantine. Other checks come with every restart of a node, and must not hold up the renewals of short locks.
func (l *Lock) renewalDeadline(now time.Time) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.renewal.checkIsUrgent {
		return earlier(l.validUntil, now.Add(l.table.checkInterval()))
	}
	return l.validUntil
}

// makeBundles bundles the renewals whose turn has come. The requests are made only now, so that the wait in the backlog
// has cost no validity.
func makeBundles(due []dueRenewal) []backlog.Bundle {
	bids := make([]*claim.Bid, 0, len(due))
	for _, renewal := range due {
		if bid := renewal.lock.beginRenewal(renewal.prepare); bid != nil {
			bids = append(bids, bid)
		}
	}
	var bundles []backlog.Bundle
	for _, bundled := range claim.SplitIntoBundles(bids) {
		bundles = append(bundles, func(onDecided func()) int { return claim.SendBundle(bundled, onDecided) })
	}
	return bundles
}
