// Package timerheap provides timers for code that must not read a clock. The owner of a [Heap] queries the earliest
// deadline, waits until then, and calls [Heap.FireDue].
package timerheap

import (
	"container/heap"
	"time"
)

// Timer calls a function at a deadline. The zero Timer is not set.
type Timer struct {
	// Fire is the function that Heap.FireDue calls once the deadline has passed.
	Fire func()
	// deadline is the time at which the timer is due.
	deadline time.Time
	// heapIndexPlusOne is the timer's index in the heap plus one, so that 0 means that the timer is not set.
	heapIndexPlusOne int
}

// IsSet reports whether the timer has been set and has neither fired nor been stopped.
func (t *Timer) IsSet() bool { return t.heapIndexPlusOne > 0 }

// Deadline returns the time for which the timer was last set.
func (t *Timer) Deadline() time.Time { return t.deadline }

// Heap holds the timers that are set. The zero Heap is empty. A Heap is not safe for concurrent use.
type Heap struct {
	// timers is a min-heap ordered by deadline.
	timers byDeadline
}

// Set schedules t to fire at the deadline, replacing any deadline that t had.
func (h *Heap) Set(t *Timer, deadline time.Time) {
	t.deadline = deadline
	if t.IsSet() {
		heap.Fix(&h.timers, t.heapIndexPlusOne-1)
	} else {
		heap.Push(&h.timers, t)
	}
}

// Stop cancels t. Stopping a timer that is not set does nothing.
func (h *Heap) Stop(t *Timer) {
	if t.IsSet() {
		heap.Remove(&h.timers, t.heapIndexPlusOne-1)
	}
}

// Next returns the earliest deadline, or the zero time if no timer is set.
func (h *Heap) Next() time.Time {
	if len(h.timers) == 0 {
		return time.Time{}
	}
	return h.timers[0].deadline
}

// FireDue fires all timers whose deadline is at or before now, the earliest first.
func (h *Heap) FireDue(now time.Time) {
	for len(h.timers) > 0 && !h.Next().After(now) {
		heap.Pop(&h.timers).(*Timer).Fire()
	}
}

// byDeadline implements heap.Interface, and keeps the position field of each timer up to date.
type byDeadline []*Timer

func (timers byDeadline) Len() int { return len(timers) }

func (timers byDeadline) Less(i, j int) bool { return timers[i].deadline.Before(timers[j].deadline) }

func (timers byDeadline) Swap(i, j int) {
	timers[i], timers[j] = timers[j], timers[i]
	timers[i].heapIndexPlusOne = i + 1
	timers[j].heapIndexPlusOne = j + 1
}

func (timers *byDeadline) Push(x any) {
	t := x.(*Timer)
	*timers = append(*timers, t)
	t.heapIndexPlusOne = len(*timers)
}

func (timers *byDeadline) Pop() any {
	last := len(*timers) - 1
	t := (*timers)[last]
	(*timers)[last] = nil
	*timers = (*timers)[:last]
	t.heapIndexPlusOne = 0
	return t
}
