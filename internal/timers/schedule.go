// Package timers runs many deadlines on one Go timer.
//
// With one Go timer for each of 10,000 locks, the last ones fire hundreds of milliseconds late. A
// [Schedule] keeps its entries in a heap instead, and sets a single timer for the earliest.
//
// The times of the entries are on a [bootclock.Clock]. Go's timers stop while the machine is suspended, so
// the timer is never set for longer than a fixed interval. An entry that became due during a
// suspension is therefore noticed within that interval after the machine wakes.
package timers

import (
	"container/heap"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/bootclock"
)

// Schedule calls a function for each of its entries when the entry is due. It is safe for concurrent use.
type Schedule[T any] struct {
	clock    *bootclock.Clock
	maxSleep time.Duration
	onDue    func(item T, position int)

	mu      sync.Mutex
	entries entryHeap[T]
	timer   *time.Timer
	stopped bool

	// firesAt is when the timer fires, on Go's clock. It is zero while the timer is not set.
	firesAt time.Time

	// lastFired is when the timer last fired and had all its due entries handled. It is the start of that run, on
	// Go's clock.
	lastFired time.Time
}

// New makes an empty Schedule, which checks the clock at least every maxSleep while it has entries.
//
// onDue gets the item of an entry that has been removed because it was due, and may schedule the entry
// again. If several entries are due at once, position counts them from 0.
func New[T any](clock *bootclock.Clock, maxSleep time.Duration, onDue func(item T, position int)) *Schedule[T] {
	return &Schedule[T]{clock: clock, maxSleep: maxSleep, onDue: onDue}
}

// Entry links an item to one Schedule. The item embeds its Entry, so that scheduling allocates nothing.
type Entry[T any] struct {
	item  T
	dueAt time.Time

	// heapIndex is the position of the entry in the heap, or notScheduled.
	heapIndex int
}

// notScheduled is the index of an entry that is not in the heap.
const notScheduled = -1

// NewEntry makes an entry that is not scheduled yet.
func NewEntry[T any](item T) Entry[T] {
	return Entry[T]{item: item, heapIndex: notScheduled}
}

// Set makes an entry due at the given time, whether or not it was scheduled before.
func (s *Schedule[T]) Set(e *Entry[T], at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return
	}
	e.dueAt = at
	if e.heapIndex == notScheduled {
		heap.Push(&s.entries, e)
	} else {
		heap.Fix(&s.entries, e.heapIndex)
	}
	s.setTimerLocked()
}

// SetNoLaterThan is like Set, but does not move an entry that is due earlier. onDue is then called early, and must
// schedule the entry again. With thousands of locks, that is cheaper than moving each entry at every renewal.
func (s *Schedule[T]) SetNoLaterThan(e *Entry[T], at time.Time) {
	s.mu.Lock()
	dueEarlier := e.heapIndex != notScheduled && !at.Before(e.dueAt)
	s.mu.Unlock()
	if !dueEarlier {
		s.Set(e, at)
	}
}

// Remove takes an entry out of the schedule. It does nothing if the entry is not scheduled.
func (s *Schedule[T]) Remove(e *Entry[T]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.heapIndex != notScheduled {
		heap.Remove(&s.entries, e.heapIndex)
	}
}

// Len returns the number of scheduled entries.
func (s *Schedule[T]) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

// LastFired returns a time on Go's clock by which every entry that was due has been handled.
func (s *Schedule[T]) LastFired() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastFired
}

// Stop removes all entries, and makes the schedule ignore new ones.
func (s *Schedule[T]) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	for _, e := range s.entries {
		e.heapIndex = notScheduled
	}
	s.entries = nil
	if s.timer != nil {
		s.timer.Stop()
	}
}

// setTimerLocked sets the timer for the earliest entry, unless it already fires by then.
func (s *Schedule[T]) setTimerLocked() {
	if len(s.entries) == 0 {
		return
	}
	earliest := s.clock.ToGoTime(s.entries[0].dueAt)
	if !s.firesAt.IsZero() && !earliest.Before(s.firesAt) {
		return
	}
	now := time.Now()
	delay := min(earliest.Sub(now), s.maxSleep)
	s.firesAt = now.Add(delay)
	if s.timer == nil {
		s.timer = time.AfterFunc(delay, s.runDueEntries)
	} else {
		s.timer.Reset(delay)
	}
}

// runDueEntries calls onDue for every entry that is due, and then sets the timer again.
func (s *Schedule[T]) runDueEntries() {
	began := time.Now()
	for position, item := range s.removeDue(s.clock.Now()) {
		s.onDue(item, position)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firesAt = time.Time{}
	s.lastFired = began
	s.setTimerLocked()
}

func (s *Schedule[T]) removeDue(now time.Time) []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	var due []T
	for len(s.entries) > 0 && !s.entries[0].dueAt.After(now) {
		earliest := heap.Pop(&s.entries).(*Entry[T])
		due = append(due, earliest.item)
	}
	return due
}

// entryHeap implements heap.Interface, with the earliest entry at the top.
type entryHeap[T any] []*Entry[T]

func (h entryHeap[T]) Len() int { return len(h) }

func (h entryHeap[T]) Less(i, j int) bool { return h[i].dueAt.Before(h[j].dueAt) }

func (h entryHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex = i
	h[j].heapIndex = j
}

func (h *entryHeap[T]) Push(x any) {
	e := x.(*Entry[T])
	e.heapIndex = len(*h)
	*h = append(*h, e)
}

func (h *entryHeap[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	e.heapIndex = notScheduled
	return e
}
