package redlock

import (
	"time"
	"weak"
)

// StopTimer stops the timers that renew and expire the locks of k's Locker, as if the scheduler were late.
func StopTimer(k *Lock) { k.handle().Lock().Table().StopTimers() }

// NodeTimeout returns the node timeout that results from the options.
func (l *Locker) NodeTimeout() time.Duration { return l.group().Settings.NodeTimeout }

// HeldLockCount returns the number of locks whose keys the Locker has not released yet.
func (l *Locker) HeldLockCount() int { return len(l.acquirer().Held.Locks()) }

// OpenClaimCount returns the number of claims that may still have keys on the nodes.
func (l *Locker) OpenClaimCount() int { return len(l.acquirer().Claims.Tracked()) }

// TimerCount returns the number of renewals and expiries that are scheduled.
func (l *Locker) TimerCount() int { return l.acquirer().Held.Scheduled() }

// ObserveToken makes the Locker propose tokens above n, as if its clock were ahead.
func (l *Locker) ObserveToken(n uint64) { l.acquirer().Tokens.Observe(n) }

// WatchAnchor returns a function that reports whether the garbage collector has found l to be dropped.
func WatchAnchor(l *Locker) (isDropped func() bool) {
	anchor := weak.Make(l.acquirer().Anchor)
	return func() bool { return anchor.Value() == nil }
}

// CloseWithoutAnchor returns a function that closes l, and does not keep it from being dropped.
func CloseWithoutAnchor(l *Locker) func() {
	e := l.engine()
	return func() { _ = e.Close() }
}
