package redlock

import "weak"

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
