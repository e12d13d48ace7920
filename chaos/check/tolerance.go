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

// minorDelay returns the most time by which a minor finding may exceed the strict bound. It covers a delay that the next
// poll of a waiter ends, but not one that lasts for the whole TTL of a forgotten key.
func (t timing) minorDelay() time.Duration { return min(t.ttl/2, time.Second) }

// toleratesIdleTime reports whether locks that stayed free for longer than allowed were granted soon afterwards.
// Without a grant the idle time may have ended only because the callers gave up.
func (v *view) toleratesIdleTime(d *demand, idle interval, allowed time.Duration) bool {
	limit := idle.from + allowed + v.minorDelay()
	if !v.tolerant || idle.to > limit {
		return false
	}
	endsIdleTime := func(c *call) bool {
		return c.Kind == history.Hold && c.served >= idle.to && c.served <= limit+v.grant
	}
	return slices.ContainsFunc(d.names, func(name string) bool {
		calls := v.indexes[name].calls
		return v.steps.spend(len(calls)) && slices.ContainsFunc(calls, endsIdleTime)
	})
}

// toleratesLostTurn reports whether an overtaken waiter soon had a place in the queue again, and acquired the lock.
// The length of its wait says nothing, because that depends on how long the overtaking call holds the lock.
func (v *view) toleratesLostTurn(c *call, wait interval, overtakenAt time.Duration) bool {
	if !v.tolerant || c.Kind != history.Hold {
		return false
	}
	next := v.indexes[c.Name].order.overtaker(c.Mode, overtakenAt+v.minorDelay(), v.bounds)
	return next == nil || next.served >= wait.to
}

// toleratesLateSet reports whether a multi-lock was granted soon after it was due.
func (v *view) toleratesLateSet(c *call, due time.Duration) bool {
	return v.tolerant && c.Kind == history.Hold && c.served <= due+v.minorDelay()
}

// toleratesLoad reports whether a node ran at most 50 % more scripts than allowed. A retry loop that never ends
// exceeds the strict bound many times over.
func (r run) toleratesLoad(scripts, allowed int64) bool {
	return r.tolerant && scripts <= allowed+allowed/2
}
