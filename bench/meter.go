package main

import (
	"context"
	"sync/atomic"
	"time"
)

// meter tracks the holders of a lock or semaphore that allows up to capacity holders. It also defines the
// measurement window, which begins after a warmup.
type meter struct {
	capacity int
	from, to time.Time

	holders, violations atomic.Int64
}

// newMeter returns a meter and a context that is cancelled at the end of the window. The context has no deadline,
// because a library could infer from a deadline that the last calls are not worth serving.
func newMeter(capacity int, warmup, window time.Duration) (*meter, context.Context) {
	from := time.Now().Add(warmup)
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(warmup+window, cancel)
	return &meter{capacity: capacity, from: from, to: from.Add(window)}, ctx
}

// hold runs work under a lock that was just acquired, and releases the lock.
func (m *meter) hold(work func(), unlock unlocker) {
	if m.holders.Add(1) > int64(m.capacity) {
		m.violations.Add(1)
	}
	work()
	m.holders.Add(-1)
	_ = unlock(context.Background()) // A failed release shows as less finished work.
}

// withinWindow returns how much of the time from began to ended lies within the window.
func (m *meter) withinWindow(began, ended time.Time) time.Duration {
	first := max(began.Sub(m.from), 0)
	last := min(ended.Sub(m.from), m.to.Sub(m.from))
	return max(last-first, 0)
}
