package held

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
)

// FirstEnded returns the index of the first handle whose Err is not nil, or -1 if all are held. It reads the
// clock only once for consecutive handles of one Locker.
func FirstEnded(handles []*Handle) int {
	var now time.Time
	for i, h := range handles {
		l := h.lock
		if i == 0 || l.table != handles[i-1].lock.table {
			now = l.now()
		}
		l.mu.Lock()
		valid := l.errLocked() == nil && now.Before(l.validUntil)
		l.mu.Unlock()
		if (!valid || h.unlockedWhileHeld.Load()) && h.Err() != nil {
			return i
		}
	}
	return -1
}

// UnlockAll unlocks the handles of a set, and returns the result for each. It starts all releases before it
// waits for any.
func UnlockAll(ctx context.Context, handles []*Handle) []error {
	began := time.Now()
	releasing := make([]bool, len(handles))
	results := make([]error, len(handles))
	for i, h := range handles {
		releasing[i], results[i] = h.BeginUnlock()
	}
	for i, h := range handles {
		if releasing[i] {
			results[i] = h.AwaitUnlock(ctx, began)
		}
	}
	if !errors.Is(errors.Join(results...), errs.ErrLost) {
		return results
	}

	// A set is lost as a whole, so no MinHold may keep any of its names taken. The placeholder keys of the lost
	// locks are gone already. Those of the other locks are deleted here.
	var withdrawals sync.WaitGroup
	for i, h := range handles {
		if !releasing[i] || errors.Is(results[i], errs.ErrLost) {
			continue
		}
		if minHold := h.lock.newestClaim().MinHold(); minHold != nil {
			withdrawals.Go(minHold.Withdraw)
		}
	}
	withdrawals.Wait()
	return results
}
