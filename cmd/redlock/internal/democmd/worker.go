package democmd

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// role is the kind of lock that a worker acquires.
type role uint8

const (
	// rolePlain is the role of an ordinary worker, which briefly acquires an exclusive lock on one name.
	rolePlain role = iota
	// roleLongHolder acquires an exclusive lock for longer than the TTL, so that the lock must be renewed.
	roleLongHolder
	// roleTwoNames acquires exclusive locks on two names together.
	roleTwoNames
	// roleReader acquires a shared lock.
	roleReader
	// roleWriter acquires an exclusive lock on the name that the readers share. No worker has this role permanently:
	// a reader occasionally acts as a writer.
	roleWriter
	// rolePermit acquires one permit of a semaphore.
	rolePermit
	// roleCount is the number of roles.
	roleCount
)

const (
	// longHoldName is the name of the lock that workers hold for longer than the TTL.
	longHoldName = "backup"
	// sharedName is the lock that readers and writers contend for.
	sharedName = "catalog"
	// semaphoreName is the semaphore whose permits are acquired.
	semaphoreName = "uploads"
	// semaphorePermits is the number of permits of the demo's semaphore.
	semaphorePermits = 2
	// longHolderCount is the number of workers that hold a lock for longer than the TTL. It must match
	// extraWorkerRoles.
	longHolderCount = 2

	// readerAcquisitionsPerWriteLock says how rarely a reader acquires a write lock: on average once in this many
	// acquisitions.
	readerAcquisitionsPerWriteLock = 8
	// holdsPerForceUnlock says how rarely a simulated operator force-unlocks the long-held lock: once in this many
	// acquisitions, beginning with the second.
	holdsPerForceUnlock = 3
)

var (
	// exclusiveNames are the lock names that workers with rolePlain or roleTwoNames contend for.
	exclusiveNames = []string{"accounts", "invoices", "orders"}
	// displayedNames are the locks that have a line on the screen. The shared lock and the semaphore have no line,
	// because they can have several holders.
	displayedNames = append(slices.Clip(exclusiveNames), longHoldName)

	// extraWorkerRoles has one entry for each worker that runs in addition to the ordinary ones of --workers. Three
	// workers want the semaphore's two permits, so that there is contention.
	extraWorkerRoles = []role{
		roleLongHolder, roleLongHolder,
		roleReader, roleReader, roleReader,
		rolePermit, rolePermit, rolePermit,
		roleTwoNames,
	}
)

// lockAttempt is one attempt of a worker to acquire a lock, with its record for the checkers. The record covers
// the time in which the worker could rely on the lock. That time begins when Lock returns. It ends when
// the worker calls Unlock, the lock expires, or the simulated operator deletes it, whichever comes first.
type lockAttempt struct {
	history.Record
	role  role
	names []string
	// tokenByName is set for several names, whose tokens differ if they are in different groups.
	tokenByName map[string]uint64
}

// tokenOf returns the fencing token for one of the names.
func (h lockAttempt) tokenOf(name string) uint64 { return cmp.Or(h.tokenByName[name], h.Token) }

// String returns the names of the hold, for the event log.
func (h lockAttempt) String() string { return strings.Join(h.names, " and ") }

// acquireFunc acquires the lock that its second argument describes. Tests substitute a function that breaks mutual
// exclusion.
type acquireFunc func(context.Context, lockAttempt) (workload.Held, error)

// forceUnlockFunc deletes a lock in the way that an operator would.
type forceUnlockFunc func(ctx context.Context, name string) error

// newAcquireFunc returns the function with which workers acquire locks. That function spreads the workers over the
// Lockers, and attaches runTag to each lock with redlock.Meta. For a single name it calls the library through the
// same adapter as the chaos suite.
func (d *demo) newAcquireFunc(lockers [lockerCount]*groups.Groups, runTag string) acquireFunc {
	return func(ctx context.Context, h lockAttempt) (workload.Held, error) {
		ofWorker := lockers[h.Client%lockerCount]
		opts := []redlock.LockOption{redlock.Meta(runTag)}
		if h.role != roleLongHolder {
			opts = append(opts, redlock.Wait(d.lockWaitTimeout))
		}
		if len(h.names) > 1 {
			return ofWorker.Set(h.names...).Lock(ctx, opts...)
		}
		adapter := workload.Redlock{Locker: ofWorker.For(h.names[0]), Options: opts}
		return adapter.Lock(ctx, h.names[0], workload.How{Mode: h.Mode, Permits: h.Permits})
	}
}

// tokensOfSet returns the token of each name of a set, or nil for any other lock.
func tokensOfSet(held workload.Held) map[string]uint64 {
	set, isSet := held.(*multilock.Lock)
	if !isSet {
		return nil
	}
	tokenByName := map[string]uint64{}
	for _, lock := range set.Locks() {
		tokenByName[lock.Name()] = lock.Token()
	}
	return tokenByName
}

// worker is one goroutine that acquires locks again and again.
type worker struct {
	*demo
	// number identifies the worker in the output. Numbers begin at 1.
	number  int
	role    role
	acquire acquireFunc
	// forceUnlock deletes a lock as an operator would. It is nil if the demo runs on the user's nodes.
	forceUnlock forceUnlockFunc
	// random is the worker's own seeded source of random choices.
	random fault.Dice
}

// runWorkers runs all workers for the duration of the demo, or until ctx is cancelled. It concurrently runs driveNodes,
// which injects faults or monitors the nodes. It returns when all workers have unlocked and driveNodes has
// returned.
func (d *demo) runWorkers(
	ctx context.Context, acquire acquireFunc, forceUnlock forceUnlockFunc, driveNodes func(context.Context),
) {
	ctx, cancel := context.WithDeadline(ctx, d.start.Add(d.Duration))
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { driveNodes(ctx) })
	for i, workerRole := range append(slices.Repeat([]role{rolePlain}, d.Workers), extraWorkerRoles...) {
		w := worker{
			demo:        d,
			number:      i + 1,
			role:        workerRole,
			acquire:     acquire,
			forceUnlock: forceUnlock,
			random:      fault.NewDice(d.seed, uint64(i+1)),
		}
		wg.Go(func() {
			for ctx.Err() == nil {
				w.holdOnce(ctx)
				workload.Idle(ctx, d.workerPauseMultiplier*w.random.Between(10*time.Millisecond, 50*time.Millisecond))
			}
		})
	}
	<-ctx.Done()
	d.elapsed = min(d.now(), d.Duration)
}

// nextLockAttempt chooses the lock that the worker acquires next.
func (w worker) nextLockAttempt() lockAttempt {
	i := w.random.IntN(len(exclusiveNames))
	h := lockAttempt{
		Record: history.Record{Kind: history.Hold, How: history.Released, Client: w.number},
		role:   w.role,
	}
	switch w.role {
	case rolePlain:
		h.names = []string{exclusiveNames[i]}
	case roleLongHolder:
		h.names = []string{longHoldName}
	case roleTwoNames:
		h.names = []string{exclusiveNames[i], exclusiveNames[(i+1)%len(exclusiveNames)]}
	case rolePermit:
		h.names = []string{semaphoreName}
		h.Mode = history.Permit
		h.Permits = semaphorePermits
	case roleReader:
		h.names = []string{sharedName}
		if w.random.IntN(readerAcquisitionsPerWriteLock) == 0 {
			h.role = roleWriter
		} else {
			h.Mode = history.Shared
		}
	}
	return h
}

// holdOnce acquires a lock, sleeps in place of the work that the lock would protect, and releases the lock.
func (w worker) holdOnce(ctx context.Context) {
	h := w.nextLockAttempt()
	w.recordWaitStarted()
	h.Call = w.now()
	lock, err := w.acquire(ctx, h)
	h.Return = w.now() // The clock is read first of all, because the worker relies on the lock from here on.
	if err != nil {
		if ctx.Err() != nil {
			err = nil // The end of the run is not a failure.
		}
		w.recordGaveUp(h, err)
		return
	}
	h.Token = lock.Token()
	h.tokenByName = tokensOfSet(lock)
	h.Until = lock.Until().Sub(w.start)
	lockOrRunEnded, cancel := context.WithCancel(lock.Context())
	defer cancel()
	stopWatchingRun := context.AfterFunc(ctx, cancel)
	defer stopWatchingRun()

	timesAcquired := w.recordAcquired(h)
	var forcedAt time.Duration
	switch h.role {
	case roleLongHolder:
		toBeDeleted := w.forceUnlock != nil && timesAcquired%holdsPerForceUnlock == 2
		forcedAt = w.holdBeyondTTL(lockOrRunEnded, lock, h, toBeDeleted)
	case rolePlain, roleTwoNames:
		// These locks are held only briefly, so that a machine with two CPUs stays half idle. The end of the run
		// does not interrupt the pause.
		workload.Idle(lock.Context(), w.random.Between(2*time.Millisecond, 10*time.Millisecond))
	default:
		// Shared locks, write locks and permits are held for longer, so that several workers want them at once.
		workload.Idle(lockOrRunEnded, w.random.Between(30*time.Millisecond, 100*time.Millisecond))
	}
	h.End = min(cmp.Or(forcedAt, w.now()), lock.Until().Sub(w.start))
	w.recordHoldEnded(h)
	w.recordUnlocked(h, forcedAt, lock.Unlock(context.Background()))
}

// holdBeyondTTL keeps a lock for longer than the TTL, or until ctx is cancelled. If toBeDeleted is true, a
// simulated operator deletes the lock partway through, and holdBeyondTTL returns when that happened.
//
// The holder learns of the deletion only at its next renewal. ForceUnlock is documented to suspend mutual
// exclusion until then. So the checkers are told that the worker held the lock only until the deletion.
func (w worker) holdBeyondTTL(
	ctx context.Context, lock workload.Held, h lockAttempt, toBeDeleted bool,
) (forcedAt time.Duration) {
	deleteAt := h.Return + w.random.Between(w.TTL*3/10, w.TTL*6/10)
	releaseAt := h.Return + w.random.Between(w.TTL*12/10, w.TTL*16/10)
	for w.now() < releaseAt && ctx.Err() == nil {
		if toBeDeleted && forcedAt == 0 && w.now() > deleteAt {
			w.logf(display.Yellow, "operator: ForceUnlock of %q (held by w%d)", h, h.Client)
			forcedAt = w.now()
			w.recordValidity(h, 0)
			// A failure is not retried. If the replies were only late, a second call would delete the
			// lock of the next holder.
			_ = w.forceUnlock(ctx, longHoldName)
		}
		if forcedAt == 0 {
			w.recordValidity(h, lock.Until().Sub(w.start))
		}
		workload.Idle(ctx, min(redrawInterval, w.TTL/20))
	}
	return forcedAt
}
