// Package bootclock provides a clock that keeps running while the machine is suspended.
//
// Go's monotonic clock stops during system suspend, but the nodes' clocks do not, and keys continue to expire. Every
// timestamp that must agree with the nodes therefore comes from a [Clock]: the start of a round, the end of a lock's
// validity, the next renewal, and a waiter's ticket.
//
// A Clock is Go's clock plus the total time that the machine has spent suspended. Only Linux reports
// that time. [Clock.ToGoTime] converts a time back, for timers and for users.
package bootclock

import (
	"sync/atomic"
	"time"
)

// minSuspension is the shortest suspension that a Clock counts. The suspended time is the difference
// between two system clocks that are read one after the other, so it always varies a little.
const minSuspension = 50 * time.Millisecond

// Source returns the total time that the machine has been suspended. now is the current time on Go's clock.
type Source func(now time.Time) time.Duration

// Clock is the clock of one Locker. It is safe for concurrent use.
type Clock struct {
	source Source

	// suspended is the machine's total suspended time, in nanoseconds. It is updated only when source reports more
	// than minSuspension above it, so that measurement noise is ignored.
	suspended atomic.Int64
}

// New makes a Clock. The source is [System], except in simulations.
func New(source Source) *Clock {
	c := &Clock{source: source}
	// The count cannot simply start at 0, because in a Linux time namespace the source may be negative.
	c.suspended.Store(int64(source(time.Now())))
	return c
}

// Now returns the current time on this clock.
func (c *Clock) Now() time.Time {
	now := time.Now()
	reported := c.source(now)
	for {
		counted := c.Suspended()
		if reported-counted <= minSuspension {
			return now.Add(counted)
		}
		c.suspended.CompareAndSwap(int64(counted), int64(reported))
	}
}

// Suspended returns the total time that the machine had been suspended when Now was last called.
func (c *Clock) Suspended() time.Duration {
	return time.Duration(c.suspended.Load())
}

// ToGoTime converts a time on this clock to Go's clock, so that it can be compared with time.Now.
func (c *Clock) ToGoTime(t time.Time) time.Time {
	return t.Add(-c.Suspended())
}
