package redlock

import (
	"errors"
	"sync/atomic"
	"time"
)

// front is how many writers of a Locker stand in the queues of one name, and how many readers. If
// thousands looked there, the nodes would have no time to hand it over. (R13)
const front = 128

// crowd is the waiters of a Locker for one name.
type crowd struct {
	size int // guarded by subscriptions.mu
	// An element for each that is in front; the others wait to send theirs, in their order. Readers are
	// apart, or a writer behind them would be in no queue, and would bar nobody.
	writers, readers chan struct{}
	last             atomic.Pointer[error] // what the front has found
	ticket           atomic.Uint64         // the latest of a writer in front
}

func newCrowd() *crowd {
	c := &crowd{writers: make(chan struct{}, front), readers: make(chan struct{}, front)}
	c.last.Store(&errCrowd)
	return c
}

var errCrowd = detail(ErrHeld, errors.New("other calls of this Locker wait for it"))

// hear takes the result of a round or look. Either may be nil.
func (c *crowd) hear(err error) {
	if c != nil && err != nil {
		c.last.Store(new(err))
	}
}

// advance joins the crowd, and waits until the waiter is in front. Its ticket is still from when it
// came. Fair readers are there at once: a whole front leaves together, and a later writer would
// overtake those behind it.
func (w *waiter) advance(over <-chan time.Time) error {
	if w.crowd == nil {
		w.crowd = w.l.subscriptions.addWaiter(w.topic)
	}
	if w.front != nil || w.lc.fair && w.lc.shared {
		return nil
	}
	front := w.crowd.writers
	if w.lc.shared {
		front = w.crowd.readers
	}
	select {
	case front <- struct{}{}:
		w.front = front
		return nil
	default:
	}
	w.last, w.lane = *w.crowd.last.Load(), woken // it must be in the queues before the others are served
	w.tellWait()
	defer func() { w.last = *w.crowd.last.Load() }()
	select {
	case front <- struct{}{}:
		w.front = front
	case <-over:
		return errWaited
	case <-w.ctx.Done():
		return w.ctx.Err()
	case <-w.l.closing:
		return ErrClosed
	}
	if w.left() <= 0 {
		return errWaited
	}
	if own := w.l.subscriptions.ticket(w.came, 0); own > 0 && w.lc.fair {
		w.ticket = max(own, w.crowd.ticket.Load()) // those before it may have read the clocks less well
	}
	return nil
}
