// Package backlog sends the renewals that are due, no faster than the nodes answer them (R12).
//
// Sending them all at once would only move the wait into the queues of the nodes. There it uses up validity, and ends
// in time-outs whose retries add to the load. So a [Backlog] keeps a limited amount of work in flight, and sends the
// bundle with the earliest deadline next. Under overload, locks are then renewed less often but still in time: a
// renewal is due after a third of the TTL, so a third of the usual rate keeps every lock.
//
// The Backlog reports when it becomes overloaded, so that the Locker takes no new locks until it is empty.
package backlog

import (
	"container/heap"
	"sync"
	"time"
)

// maxCostInFlight is the cost of undecided bundles at which no more are sent. It fills two batches of requests, so
// that no node waits for the next. More would delay the renewal of a lock with a short TTL, which cannot overtake them.
const maxCostInFlight = 256

// minLocksForOverload is how many locks must wait for the Backlog to be overloaded. Fewer are late only if the process or
// the nodes have stalled, which holding back new locks would not mend.
const minLocksForOverload = 256

// Bundle is some renewals that are sent together.
type Bundle struct {
	// Locks is the number of renewals.
	Locks int
	// Deadline is when the first of the renewals is too late.
	Deadline time.Time
	// OverloadedAt is the time from which the Backlog is overloaded if the bundle is still unsent.
	OverloadedAt time.Time
	// Send sends the renewals and returns their cost. It must call onDecided once, possibly before it returns.
	Send func(onDecided func()) (cost int)

	sequenceNumber uint64
}

// Backlog has the bundles of one Locker that wait to be sent. It is safe for concurrent use.
type Backlog struct {
	now           func() time.Time
	setOverloaded func(bool)

	mu           sync.Mutex
	waiting      bundleHeap
	bundlesAdded uint64
	waitingLocks int
	costInFlight int
	// sending is true while the goroutine sendWhileRoom runs.
	sending    bool
	overloaded bool
}

// New makes an empty Backlog. It calls setOverloaded with true when it becomes overloaded, and with false when no bundle waits
// any more. setOverloaded must not use the Backlog.
func New(now func() time.Time, setOverloaded func(bool)) *Backlog {
	return &Backlog{now: now, setOverloaded: setOverloaded}
}

// Add queues the bundles. Another goroutine sends them.
func (b *Backlog) Add(bundles ...*Bundle) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, bundle := range bundles {
		b.bundlesAdded++
		bundle.sequenceNumber = b.bundlesAdded
		heap.Push(&b.waiting, bundle)
		b.waitingLocks += bundle.Locks
	}
	b.startSendingLocked()
}

func (b *Backlog) canSendLocked() bool { return len(b.waiting) > 0 && b.costInFlight < maxCostInFlight }

// startSendingLocked starts a goroutine that sends, if one is needed. The caller must not do the sending, since it may
// be the goroutine that delivers the replies of a node.
func (b *Backlog) startSendingLocked() {
	if !b.sending && b.canSendLocked() {
		b.sending = true
		go b.sendWhileRoom()
	}
}

func (b *Backlog) sendWhileRoom() {
	for bundle := b.takeNext(); bundle != nil; bundle = b.takeNext() {
		b.send(bundle)
	}
}

// takeNext removes the bundle that is to be sent now. If it returns nil, the sending goroutine must end.
func (b *Backlog) takeNext() *Bundle {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.canSendLocked() {
		b.sending = false
		return nil
	}
	next := heap.Pop(&b.waiting).(*Bundle)
	b.waitingLocks -= next.Locks

	becomesOverloaded := !b.overloaded && b.waitingLocks >= minLocksForOverload && b.now().After(next.OverloadedAt)
	recovers := b.overloaded && len(b.waiting) == 0
	if becomesOverloaded || recovers {
		b.overloaded = becomesOverloaded
		b.setOverloaded(b.overloaded)
	}
	return next
}

// send sends a bundle, and counts its cost as in flight until it is decided.
func (b *Backlog) send(bundle *Bundle) {
	// b.mu guards these two variables. The decision may come before the cost is known.
	decided := false
	countedCost := 0
	cost := bundle.Send(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		decided = true
		b.costInFlight -= countedCost
		b.startSendingLocked()
	})
	b.mu.Lock()
	defer b.mu.Unlock()
	if !decided {
		countedCost = cost
		b.costInFlight += cost
	}
}
