package acceptance_test

import (
	"context"
	"sync"
	"testing"
	"time"
)

// With the server's clock near zero, the sort keys of queue entries wrap around. Unlock must still be able to choose
// the next waiter.
func TestBusySemaphoreWithClockAtUnixEpoch(t *testing.T) {
	t.Parallel()
	f := newMiniredisFixture(t, 1)
	f.servers[0].SetTime(time.UnixMilli(1))
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	var callers sync.WaitGroup
	for range 12 {
		callers.Go(func() {
			for ctx.Err() == nil {
				permit, err := f.first.Semaphore("s", 3).Acquire(ctx)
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
