package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// meter tracks the holders of a lock or semaphore that allows up to capacity holders. Grants and hold time count only
// within a measurement window, which begins after a warmup.
type meter struct {
	capacity int
	from, to time.Time

	holders, violations, failed atomic.Int64
	grants, heldNanos           atomic.Int64
}

// newMeter returns a meter and a context that is cancelled at the end of the window. The context has no deadline,
// because a library could infer from a deadline that the last calls are not worth serving.
func newMeter(capacity int, warmup, window time.Duration) (*meter, context.Context) {
	from := time.Now().Add(warmup)
	return &meter{capacity: capacity, from: from, to: from.Add(window)}, cancelledAfter(warmup + window)
}

func cancelledAfter(d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(d, cancel)
	return ctx
}

// hold runs work under a lock that was just acquired, records the hold, and releases the lock.
func (m *meter) hold(work func(), unlock unlocker) {
	began := time.Now()
	if m.holders.Add(1) > int64(m.capacity) {
		m.violations.Add(1)
	}
	work()
	m.holders.Add(-1)
	m.heldNanos.Add(int64(m.withinWindow(began, time.Now())))
	if !began.Before(m.from) && began.Before(m.to) {
		m.grants.Add(1)
	}
	if unlock(context.Background()) != nil {
		m.failed.Add(1)
	}
}

// withinWindow returns how much of the time from began to ended lies within the window.
func (m *meter) withinWindow(began, ended time.Time) time.Duration {
	first := max(began.Sub(m.from), 0)
	last := min(ended.Sub(m.from), m.to.Sub(m.from))
	return max(last-first, 0)
}

// loop repeatedly acquires the lock and runs work, until ctx is cancelled or lock fails.
func (m *meter) loop(ctx context.Context, lock func(context.Context) (unlocker, error), work func()) {
	for ctx.Err() == nil {
		unlock, err := lock(ctx)
		if err != nil {
			if ctx.Err() == nil {
				m.failed.Add(1)
			}
			return
		}
		m.hold(work, unlock)
	}
}

// numbers returns the utilization in percent, the grants per second, and the counts of violations and failed calls.
func (m *meter) numbers() numbers {
	window := m.to.Sub(m.from)
	return numbers{
		"percent":     100 * float64(m.heldNanos.Load()) / float64(window) / float64(m.capacity),
		"rate":        float64(m.grants.Load()) / window.Seconds(),
		violationsKey: float64(m.violations.Load()),
		"failed":      float64(m.failed.Load()),
	}
}

// measureShortHolds makes each client repeatedly acquire a lock with the given capacity and hold it for holdTime.
func measureShortHolds(clients, capacity int, window time.Duration, lock func(ctx context.Context, client int) (unlocker, error)) numbers {
	m, ctx := newMeter(capacity, window/4, window)
	var all sync.WaitGroup
	for i := range clients {
		own := func(ctx context.Context) (unlocker, error) { return lock(ctx, i) }
		all.Go(func() { m.loop(ctx, own, func() { simulateWork(holdTime) }) })
	}
	all.Wait()
	return m.numbers()
}

// compareRates compares the rate in got with the highest rate in others, and sums the failures and violations of all.
func compareRates(got numbers, others ...numbers) numbers {
	all := append(series{got}, others...)
	base := series(others).max("rate")
	return numbers{
		"rate": got.get("rate"), "base": base, "ratio": got.get("rate") / max(1, base),
		"failed": all.sum("failed"), violationsKey: all.sum(violationsKey),
	}
}
