package held

import (
	"time"

	"github.com/quorumlock/redlock/internal/backlog"
	"github.com/quorumlock/redlock/internal/claim"
)

// maxLocksPerBundle limits the renewals in one script, which blocks the node for other clients.
const maxLocksPerBundle = 256

// renewalBundle has locks with one TTL whose renewals are due.
type renewalBundle struct {
	backlog.Bundle
	locks   []*Lock
	prepare prepareRenewal
}

// prepareRenewal makes the request for a renewal that is due, or returns nil. The caller holds the lock's mutex.
type prepareRenewal func(l *Lock, now time.Time) *claim.Bid

func (t *Table) onRenewalsDue(due []*Lock) {
	t.addToBacklog(due, (*Lock).newRenewalLocked, func(l *Lock) time.Duration { return l.ttl })
}

func (t *Table) onShortRenewalsDue(due []*Lock) {
	t.addToBacklog(due, (*Lock).newShortRenewalLocked, func(l *Lock) time.Duration { return l.Claim().ShortTTL() })
}

// addToBacklog bundles locks whose renewals are due, and gives the bundles to the backlog. ttlOf returns the TTL for
// which a lock is renewed.
func (t *Table) addToBacklog(due []*Lock, prepare prepareRenewal, ttlOf func(*Lock) time.Duration) {
	now := t.group.Clock.Now()
	var bundles []*backlog.Bundle
	newestByTTL := make(map[time.Duration]*renewalBundle)
	for _, l := range due {
		deadline := l.renewalDeadline(now)
		ttl := ttlOf(l)
		bundle := newestByTTL[ttl]
		if bundle == nil || len(bundle.locks) == maxLocksPerBundle {
			bundle = &renewalBundle{prepare: prepare}
			bundle.Bundle = backlog.Bundle{Deadline: deadline, OverloadedAt: now.Add(t.maxRenewalDelay(ttl)), Send: bundle.send}
			newestByTTL[ttl] = bundle
			bundles = append(bundles, &bundle.Bundle)
		}
		bundle.locks = append(bundle.locks, l)
		bundle.Locks++
		bundle.Deadline = earlier(bundle.Deadline, deadline)
	}
	t.backlog.Add(bundles...)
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
	if l.checkIsUrgent {
		return earlier(l.validUntil, now.Add(l.table.checkInterval()))
	}
	return l.validUntil
}

// send implements backlog.Bundle.Send. The requests are made only now, so that the wait has cost no validity.
func (b *renewalBundle) send(onDecided func()) (cost int) {
	bids := make([]*claim.Bid, 0, len(b.locks))
	for _, l := range b.locks {
		if bid := l.beginRenewal(b.prepare); bid != nil {
			bids = append(bids, bid)
		}
	}
	if len(bids) == 0 {
		onDecided()
		return 0
	}
	return claim.SendBundle(bids, onDecided)
}
