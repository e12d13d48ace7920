// Package held manages the locks that a Locker holds, from acquisition until release.
//
// A [Lock] is the internal state of one held lock (lock.go). The application receives a [Handle], which implements
// *redlock.Lock (handle.go). A lock has several handles if it was acquired again with Reentrant.
//
// Each confirmed renewal extends a lock's validity (renew.go). A lock ends exactly once: it is released, lost, closed
// or detached (state.go). Ending a lock cancels its contexts immediately (context.go, workcontext.go). Releasing its
// keys is a separate step (unlock.go), because the keys of a lost lock must stay on the nodes until its validity
// expires. If another Locker may have extended the lock, its keys are left to expire (byvalue.go). So are the keys
// of a lock that is not unlocked in time when the Locker closes (closing.go).
//
// The [Table] contains all locks of one Locker, and the schedules that renew and expire them. Renewals that are due are
// sent together in bundles, regardless of their TTLs (bundles.go). While nodes are in quarantine, a long lock is
// checked for loss (longlocks.go) and kept alive by short renewals, which request only the MaxTTL (shortrenewal.go).
//
// A lease is a lock that is not renewed automatically. A brief lock has a validity of at most two node timeouts.
//
// # Locking
//
// A Lock is guarded by the mutex of its claim. The mutexes of the Table, its schedules, the claim registry and the
// subscriptions may be acquired while that mutex is held, but never in the reverse order.
package held

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/freeslots"
	"github.com/quorumlock/redlock/internal/locker/held/backlog"
	"github.com/quorumlock/redlock/internal/locker/held/timers"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/waitqueue"
)

// Table has the held locks of one Locker. It is safe for concurrent use.
type Table struct {
	group         *broadcast.Group
	subscriptions *subscriptions.Manager
	waiters       *waitqueue.Driver
	freeSlots     *freeslots.Cache

	// renewals starts the renewal of each lock, and expiries ends each lock when its validity is over. The two are
	// separate because failing renewals are repeated often, and must not delay an expiry. A lock has to end on
	// time, since its keys expire just after its validity.
	renewals *timers.Schedule[*Lock]
	expiries *timers.Schedule[*Lock]

	// shortRenewals starts the short renewals of locks whose long extension is unconfirmed.
	shortRenewals *timers.Schedule[*Lock]

	// backlog has the renewals that are due and not sent yet.
	backlog *backlog.Backlog[dueRenewal]

	// renewalRoundingOrigin is the reference time for rounding renewal times to regular steps. See
	// roundDownRenewalTime.
	renewalRoundingOrigin time.Time

	// members counts the locks in locksByValue.
	members sync.WaitGroup

	// mu guards the fields below.
	mu sync.Mutex

	// locksByValue has every lock whose keys have not been released yet.
	locksByValue map[string]*Lock

	// subscribedAt is when the subscriptions last began to work on a majority. It is set only with WithRevocation.
	subscribedAt time.Time

	// longLocksCheckedAt is when CheckLongLocks last had the long locks checked.
	longLocksCheckedAt time.Time

	// lostLocksToProcess has the lost locks that the goroutine processLosses is working through. It is empty while that
	// goroutine is not running.
	lostLocksToProcess []*Lock
}

// NewTable makes an empty Table. It calls setOverloaded, which must not block, when its renewals become late and when
// they have caught up.
func NewTable(
	group *broadcast.Group, subs *subscriptions.Manager, waiters *waitqueue.Driver, freeSlots *freeslots.Cache, setOverloaded func(bool),
) *Table {
	heartbeat := group.Settings.Heartbeat()
	t := &Table{
		group:                 group,
		subscriptions:         subs,
		waiters:               waiters,
		freeSlots:             freeSlots,
		expiries:              timers.New(group.Clock, heartbeat, onExpiriesDue),
		backlog:               newBacklog(group, setOverloaded),
		renewalRoundingOrigin: group.Clock.Now(),
		locksByValue:          make(map[string]*Lock),
	}
	t.renewals = timers.New(group.Clock, heartbeat, t.onRenewalsDue)
	t.shortRenewals = timers.New(group.Clock, heartbeat, t.onShortRenewalsDue)
	return t
}

func onExpiriesDue(due []*Lock) {
	for _, l := range due {
		l.onExpiryDue()
	}
}

// add puts a new lock into the table, and returns false if the Locker is closed. With WithRevocation, the Locker
// stays subscribed to the nodes' messages until the lock is removed.
func (t *Table) add(l *Lock) bool {
	t.mu.Lock()
	if t.group.Closed() {
		t.mu.Unlock()
		return false
	}
	t.locksByValue[l.claim.Value()] = l
	t.members.Add(1)
	t.mu.Unlock()
	if t.group.Settings.Revocation {
		t.subscriptions.Retain()
	}
	return true
}

// remove takes a lock out of the table, after it was detached, has left its keys, or has begun to release them.
func (t *Table) remove(l *Lock) {
	t.expiries.Remove(&l.expiryEntry)
	t.mu.Lock()
	delete(t.locksByValue, l.claim.Value()) // The claim of a lock that has ended does not change.
	t.members.Done()
	t.mu.Unlock()
	if t.group.Settings.Revocation {
		t.subscriptions.Release()
	}
}

// changeValue files a lock under the value that a Downgrade has given it.
func (t *Table) changeValue(l *Lock, oldValue, newValue string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.locksByValue, oldValue)
	t.locksByValue[newValue] = l
}

// Locks returns the locks whose keys have not been released yet.
func (t *Table) Locks() []*Lock {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.locksByValue))
}

// Scheduled returns the number of renewals and expiries that are scheduled.
func (t *Table) Scheduled() int { return t.renewals.Len() + t.shortRenewals.Len() + t.expiries.Len() }

// StopTimers stops the renewal and the expiry of all locks.
func (t *Table) StopTimers() {
	t.renewals.Stop()
	t.shortRenewals.Stop()
	t.expiries.Stop()
}

// queueLoss adds a lock to t.lostLocksToProcess, and starts the goroutine processLosses unless it is running.
func (t *Table) queueLoss(l *Lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.lostLocksToProcess) == 0 {
		go t.processLosses()
	}
	t.lostLocksToProcess = append(t.lostLocksToProcess, l)
}

// processLosses calls emitLossAndReleaseIfExpired for each lock in t.lostLocksToProcess, and then empties the list.
// At most one such goroutine runs at a time.
func (t *Table) processLosses() {
	processed := 0
	for {
		t.mu.Lock()
		batch := t.lostLocksToProcess[processed:]
		if len(batch) == 0 {
			t.lostLocksToProcess = nil
			t.mu.Unlock()
			return
		}
		t.mu.Unlock()
		for _, l := range batch {
			l.emitLossAndReleaseIfExpired()
		}
		processed += len(batch)
	}
}
