package backlog

import "container/heap"

// renewalHeap implements heap.Interface. The earliest deadline is at the top, and among equal ones the oldest renewal.
type renewalHeap[T any] []Renewal[T]

// add is heap.Push without the allocation for an interface value.
func (h *renewalHeap[T]) add(renewal Renewal[T]) {
	*h = append(*h, renewal)
	heap.Fix(h, len(*h)-1)
}

// removeFirst removes and returns the renewal at the top.
func (h *renewalHeap[T]) removeFirst() Renewal[T] {
	first := (*h)[0]
	heap.Pop(h)
	return first
}

func (h renewalHeap[T]) Len() int { return len(h) }

func (h renewalHeap[T]) Less(i, j int) bool {
	if order := h[i].Deadline.Compare(h[j].Deadline); order != 0 {
		return order < 0
	}
	return h[i].sequenceNumber < h[j].sequenceNumber
}

func (h renewalHeap[T]) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *renewalHeap[T]) Push(x any) { *h = append(*h, x.(Renewal[T])) }

// Pop returns nil, because an interface value with the renewal would allocate. Use removeFirst.
func (h *renewalHeap[T]) Pop() any {
	last := len(*h) - 1
	(*h)[last] = Renewal[T]{}
	*h = (*h)[:last]
	return nil
}
