// Package timers multiplexes many deadlines onto one Go timer.
//
// With one Go timer for each of 10,000 locks, the last ones fire hundreds of milliseconds late. A
// [Schedule] keeps its entries in a heap instead, and sets a single timer for the earliest.
//
// Deadlines are measured on a [bootclock.Clock]. Go's timers stop during system suspend, so the timer is never set for
// longer than a fixed interval. An entry that became due while the machine was suspended is therefore detected within
// that interval after it resumes.
package timers

import (
	"container/heap"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
)

// Schedule calls a function with its entries when they are due. It is safe for concurrent use.
type Schedule[T any] struct {
	clock *bootclock.Clock
	// origin is the time from which the heap counts.
	origin   time.Time
	maxSleep time.Duration
	onDue    func(items []T)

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
// onDue gets the items of the entries that have been removed because they were due, and may schedule them again.
func New[T any](clock *bootclock.Clock, maxSleep time.Duration, onDue func(items []T)) *Schedule[T] {
	return &Schedule[T]{clock: clock, origin: clock.Now(), maxSleep: maxSleep, onDue: onDue}
}

// Entry links an item to one Schedule. The item embeds its Entry, so that scheduling allocates nothing.
type Entry[T any] struct {
	item T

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
	if e.heapIndex == notScheduled {
		s.entries.Push(e)
	}
	s.entries[e.heapIndex].dueAfter = at.Sub(s.origin)
	heap.Fix(&s.entries, e.heapIndex)
	s.setTimerLocked()
}

// SetNoLaterThan is like Set, but does not move an entry that is due earlier. onDue is then called early, and must
// schedule the entry again. With thousands of locks, that is cheaper than moving each entry at every renewal.
func (s *Schedule[T]) SetNoLaterThan(e *Entry[T], at time.Time) {
	s.mu.Lock()
	dueEarlier := e.heapIndex != notScheduled && s.entries[e.heapIndex].dueAfter <= at.Sub(s.origin)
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
	for _, element := range s.entries {
		element.entry.heapIndex = notScheduled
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
	earliest := s.clock.ToGoTime(s.origin.Add(s.entries[0].dueAfter))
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

// runDueEntries calls onDue with the entries that are due, and then sets the timer again.
func (s *Schedule[T]) runDueEntries() {
	began := time.Now()
	s.onDue(s.removeDue(s.clock.Now()))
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
	elapsed := now.Sub(s.origin)
	for len(s.entries) > 0 && s.entries[0].dueAfter <= elapsed {
		earliest := heap.Pop(&s.entries).(*Entry[T])
		due = append(due, earliest.item)
	}
	return due
}

// entryHeap implements heap.Interface, with the earliest entry at the top.
type entryHeap[T any] []heapElement[T]

// heapElement stores an entry together with its time. Reading the time from the entry would miss the CPU's cache at
// each comparison, once there are many locks.
type heapElement[T any] struct {
	// dueAfter counts from the Schedule's origin.
	dueAfter time.Duration
	entry    *Entry[T]
}

func (h entryHeap[T]) Len() int { return len(h) }

func (h entryHeap[T]) Less(i, j int) bool { return h[i].dueAfter < h[j].dueAfter }

func (h entryHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].entry.heapIndex = i
	h[j].entry.heapIndex = j
}

func (h *entryHeap[T]) Push(x any) {
	e := x.(*Entry[T])
	e.heapIndex = len(*h)
	*h = append(*h, heapElement[T]{entry: e})
}

func (h *entryHeap[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last].entry
	(*h)[last].entry = nil
	*h = (*h)[:last]
	e.heapIndex = notScheduled
	return e
}
