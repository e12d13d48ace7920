package acceptance_test

import (
	"context"
	"sync"
	"testing"
	"time"
)

// With such a clock tickets wrap around, which must not keep a holder from choosing its successor.
func TestBusySemaphoreWithClockAtUnixEpoch(t *testing.T) {
	t.Parallel()
	b := newMiniredisBed(t, 1)
	b.servers[0].SetTime(time.UnixMilli(1))
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	var callers sync.WaitGroup
	for range 12 {
		callers.Go(func() {
			for ctx.Err() == nil {
				permit, err := b.first.Semaphore("s", 3).Acquire(ctx)
				if err != nil {
					return
				}
				time.Sleep(time.Millisecond)
				if err := permit.Unlock(t.Context()); err != nil {
					t.Errorf("Unlock: %v", err)
				}
			}
		})
	}
	callers.Wait()
}
