// Package backlog queues the renewals that are due, and sends them no faster than the nodes can reply (R12).
//
// Sending all of them immediately would only move the delay into the nodes' queues, where it consumes validity and
// causes timeouts, whose retries add to the load. A [Backlog] therefore limits the work in flight, and sends the
// renewals with the earliest deadlines first. Under overload, locks are renewed less often but still in time: a renewal
// is due after a third of the TTL, so a third of the usual rate is enough to keep every lock.
//
// Renewals are queued individually, and are bundled only when there is capacity to send them. As a result, renewals
// that became due at different times can share a request, and no renewal jumps the queue just because it became due
// together with an urgent one.
//
// The Backlog reports when it becomes overloaded, so that the Locker acquires no new locks until the Backlog is empty.
package backlog

import (
	"sync"
	"time"
)

// maxCostInFlight is the cost of undecided bundles at which no more are sent. It fills two batches of requests, so
// that no node waits for the next. More would delay the renewal of a lock with a short TTL, which cannot overtake them.
const maxCostInFlight = 256

// minLocksForOverload is how many locks must wait for the Backlog to be overloaded. Fewer are late only if the process or
// the nodes have stalled, which holding back new locks would not mend.
const minLocksForOverload = 256

// Renewal is a renewal that is due.
type Renewal[T any] struct {
	// Item tells the owner of the Backlog what to renew.
	Item T
	// Deadline is when the renewal is too late.
	Deadline time.Time
	// OverloadedAt is the time from which the Backlog is overloaded if the renewal is still unsent.
	OverloadedAt time.Time

	sequenceNumber uint64
}

// Bundle sends some renewals together, and returns their cost. It must call onDecided once, possibly before it returns.
type Bundle func(onDecided func()) (cost int)

// Backlog has the renewals of one Locker that wait to be sent. It is safe for concurrent use.
type Backlog[T any] struct {
	now           func() time.Time
	maxBundleSize func() int
	makeBundles   func(items []T) []Bundle
	setOverloaded func(bool)

	mu            sync.Mutex
	waiting       renewalHeap[T]
	renewalsAdded uint64
	costInFlight  int
	// sending is true while the goroutine sendWhileRoom runs.
	sending    bool
	overloaded bool
}

// New makes an empty Backlog. It calls makeBundles with the items whose turn has come, and sends the result at once.
// Those are at most as many as maxBundleSize returns at the time.
//
// It calls setOverloaded with true when it becomes overloaded, and with false when no renewal waits any more.
// setOverloaded must not use the Backlog.
func New[T any](now func() time.Time, maxBundleSize func() int, makeBundles func(items []T) []Bundle, setOverloaded func(bool)) *Backlog[T] {
	return &Backlog[T]{now: now, maxBundleSize: maxBundleSize, makeBundles: makeBundles, setOverloaded: setOverloaded}
}

// Add queues the renewals. Another goroutine sends them.
func (b *Backlog[T]) Add(renewals ...Renewal[T]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, renewal := range renewals {
		b.renewalsAdded++
		renewal.sequenceNumber = b.renewalsAdded
		b.waiting.add(renewal)
	}
	b.startSendingLocked()
}

func (b *Backlog[T]) canSendLocked() bool {
	return len(b.waiting) > 0 && b.costInFlight < maxCostInFlight
}

// startSendingLocked starts a goroutine that sends, if one is needed. The caller must not do the sending, since it may
// be the goroutine that delivers the replies of a node.
func (b *Backlog[T]) startSendingLocked() {
	if !b.sending && b.canSendLocked() {
		b.sending = true
		go b.sendWhileRoom()
	}
}

func (b *Backlog[T]) sendWhileRoom() {
	for items := b.takeNext(); items != nil; items = b.takeNext() {
		for _, bundle := range b.makeBundles(items) {
			b.send(bundle)
		}
	}
}

// takeNext removes the renewals that are to be sent now, and returns their items. If it returns nil, the sending
// goroutine must end.
func (b *Backlog[T]) takeNext() []T {
	maxCount := b.maxBundleSize()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.canSendLocked() {
		b.sending = false
		return nil
	}
	now := b.now()
	anyIsLate := false
	items := make([]T, min(len(b.waiting), maxCount))
	for i := range items {
		next := b.waiting.removeFirst()
		items[i] = next.Item
		anyIsLate = anyIsLate || now.After(next.OverloadedAt)
	}

	becomesOverloaded := !b.overloaded && len(b.waiting) >= minLocksForOverload && anyIsLate
	recovers := b.overloaded && len(b.waiting) == 0
	if becomesOverloaded || recovers {
		b.overloaded = becomesOverloaded
		b.setOverloaded(b.overloaded)
	}
	return items
}

// send sends a bundle, and counts its cost as in flight until it is decided.
func (b *Backlog[T]) send(bundle Bundle) {
	// b.mu guards these two variables. The decision may come before the cost is known.
	decided := false
	countedCost := 0
	cost := bundle(func() {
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
