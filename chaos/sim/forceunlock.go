package sim

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/forceunlock"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/redlock"
)

// These keys of Result.Seen count the races between a forced unlock and an Unlock, by their outcome.
const (
	seenForceWon  = "forced unlock before Unlock"
	seenUnlockWon = "forced unlock after Unlock"
)

// forcedLock is a lock whose Unlock races with a forced unlock from another Locker.
//
// ForceUnlock may delete any holder that it has read, including the next one, and its caller cannot tell when the read
// is over. So forcedLock runs the two steps of ForceUnlock separately, as "redlock unlock" does, and keeps the lock
// during the read. The client has stopped relying on the lock by then. A correct deletion therefore harms nobody, and
// the checkers need no exception for it.
type forcedLock struct {
	*redlock.Lock
	owner *locker
}

func (lock forcedLock) Unlock(ctx context.Context) error {
	force := forceunlock.New(opaque.Pointer(lock.owner.Second).Acquirer().Group, lock.Name())
	err := force.ReadHolders(ctx)
	// Any other value may belong to the next holder.
	isOnlyHolder := err == nil && slices.Equal(force.Holders(0), []string{lock.Value()})
	if !isOnlyHolder {
		return lock.Lock.Unlock(ctx)
	}
	// The deletion may arrive before the release, during the handoff, or when the next holder has the lock.
	unlockDelay := lock.owner.process.world.roundTrip()
	forceDelay := lock.randomDelay(4 * unlockDelay)
	var deletion sync.WaitGroup
	defer deletion.Wait()
	deletion.Go(func() {
		time.Sleep(forceDelay)
		if force.DeleteHolders(ctx) == nil {
			lock.countRace(force.Deleted(0))
		}
	})
	time.Sleep(unlockDelay)
	return lock.Lock.Unlock(ctx)
}

// randomDelay returns a duration below limit that is the same in each replay.
func (lock forcedLock) randomDelay(limit time.Duration) time.Duration {
	w := lock.owner.process.world
	return time.Duration(fraction(w.plan.Seed, uint64(w.log.Now())) * float64(limit))
}

func (lock forcedLock) countRace(forceWon bool) {
	w := lock.owner.process.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if forceWon {
		w.seen[seenForceWon]++
	} else {
		w.seen[seenUnlockWon]++
	}
}
