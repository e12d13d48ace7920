package check

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// Tolerant is like [Records], but ignores minor timing findings: delays, overtaken waiters and excess server load that
// are transient and stay within fixed tolerances.
//
// It reruns all checkers instead of filtering their findings. The progress checker skips some rules after its first
// finding, so a minor finding could otherwise mask a serious one.
func Tolerant(h history.Header, records []history.Record) Summary {
	r, planErr := newRun(h, records)
	r.tolerant = true
	return r.summary(Tally{}, planErr, nil)
}

// minorDelay returns how far a minor finding may exceed the strict bound. It covers a delay that ends with a waiter's
// next poll, but not a delay that lasts for the whole TTL of a leaked key.
func (t timing) minorDelay() time.Duration { return min(t.ttl/2, time.Second) }

// toleratesIdleTime reports whether locks that stayed free for longer than allowed were granted soon afterwards.
// Without a grant the idle time may have ended only because the callers gave up.
func (bc *boundsChecker) toleratesIdleTime(d *demand, idle interval, allowed time.Duration) bool {
	limit := idle.from + allowed + bc.minorDelay()
	if !bc.tolerant || idle.to > limit {
		return false
	}
	endsIdleTime := func(c *call) bool {
		return c.Kind == history.Hold && c.served >= idle.to && c.served <= limit+bc.grant
	}
	return slices.ContainsFunc(d.names, func(name string) bool {
		calls := bc.indexes[name].calls
		return bc.steps.spend(len(calls)) && slices.ContainsFunc(calls, endsIdleTime)
	})
}

// toleratesLostTurn reports whether an overtaken waiter soon had a place in the queue again, and acquired the lock.
// The length of its wait says nothing, because that depends on how long the overtaking call holds the lock.
func (bc *boundsChecker) toleratesLostTurn(c *call, wait interval, overtakenAt time.Duration) bool {
	if !bc.tolerant || c.Kind != history.Hold {
		return false
	}
	next := bc.indexes[c.Name].order.overtaker(c.Mode, overtakenAt+bc.minorDelay(), bc.bounds)
	return next == nil || next.served >= wait.to
}

// toleratesNarrowOvertaking reports whether a waiter was overtaken only by a call that started just outside the bound,
// and whether that is the only such call in the history. The library computes the bound from the duration of its last
// poll, which is occasionally twice the usual round trip.
func (bc *boundsChecker) toleratesNarrowOvertaking(c *call, wait interval, later *call) bool {
	if !bc.tolerant {
		return false
	}
	wider := bc.bounds
	wider.order += 8 * bc.roundTrip
	next := bc.indexes[c.Name].order.overtaker(c.Mode, wait.from, wider)
	if next != nil && next.served < wait.to {
		return false
	}
	if bc.toleratedOvertaker == nil {
		bc.toleratedOvertaker = later
	}
	return bc.toleratedOvertaker == later
}

// toleratesLateSet reports whether a multi-lock was granted soon after it was due.
func (bc *boundsChecker) toleratesLateSet(c *call, due time.Duration) bool {
	return bc.tolerant && c.Kind == history.Hold && c.served <= due+bc.minorDelay()
}

// toleratesLoad reports whether a node ran at most 50 % more scripts than allowed. A retry loop that never ends
// exceeds the strict bound many times over.
func (r run) toleratesLoad(scripts, allowed int64) bool {
	return r.tolerant && scripts <= allowed+allowed/2
}
