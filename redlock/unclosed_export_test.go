package redlock

import "weak"

// WatchAnchor returns a function that reports whether the garbage collector has found l to be dropped.
func WatchAnchor(l *Locker) (isDropped func() bool) {
	anchor := weak.Make(l.acquirer().Anchor)
	return func() bool { return anchor.Value() == nil }
}
