package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// meter watches the holders of a name that has room for so many. Grants and time
// count only within a window, which begins when the load is steady.
type meter struct {
	room     int
	from, to time.Time

	inside, surplus, failed atomic.Int64
	grants, heldNanos       atomic.Int64
}

// newMeter also returns a context that ends with the window. It has no deadline, by
// which a library could tell that the last calls are not worth serving.
func newMeter(room int, warmup, window time.Duration) (*meter, context.Context) {
	from := time.Now().Add(warmup)
	return &meter{room: room, from: from, to: from.Add(window)}, cancelledAfter(warmup + window)
}

func cancelledAfter(d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(d, cancel)
	return ctx
}

// hold is one turn, from the return of the call that took the name to the call of unlock.
func (m *meter) hold(work func(), unlock unlocker) {
	began := time.Now()
	if m.inside.Add(1) > int64(m.room) {
		m.surplus.Add(1)
	}
	work()
	m.inside.Add(-1)
	window := m.to.Sub(m.from)
	first := began.Sub(m.from)
	last := time.Since(m.from)
	m.heldNanos.Add(int64(max(0, min(last, window)-max(first, 0))))
	if first >= 0 && first < window {
		m.grants.Add(1)
	}
	if unlock(context.Background()) != nil {
		m.failed.Add(1)
	}
}

// loop takes turns until ctx ends, or a call fails.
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

func (m *meter) numbers() numbers {
	window := m.to.Sub(m.from)
	return numbers{
		"percent":  100 * float64(m.heldNanos.Load()) / float64(window) / float64(m.room),
		"rate":     float64(m.grants.Load()) / window.Seconds(),
		surplusKey: float64(m.surplus.Load()),
		"failed":   float64(m.failed.Load()),
	}
}

// briefTurns has clients loop at a name that has room for so many, and hold it for a moment each time.
func briefTurns(clients, room int, window time.Duration, lock func(ctx context.Context, client int) (unlocker, error)) numbers {
	m, ctx := newMeter(room, window/4, window)
	var all sync.WaitGroup
	for i := range clients {
		own := func(ctx context.Context) (unlocker, error) { return lock(ctx, i) }
		all.Go(func() { m.loop(ctx, own, func() { use(holdTime) }) })
	}
	all.Wait()
	return m.numbers()
}

// against compares the rate of one meter with the best of others.
func against(got numbers, others ...numbers) numbers {
	all := append(series{got}, others...)
	base := series(others).max("rate")
	return numbers{
		"rate": got.get("rate"), "base": base, "ratio": got.get("rate") / max(1, base),
		"failed": all.sum("failed"), surplusKey: all.sum(surplusKey),
	}
}
