package backlog

// bundleHeap implements heap.Interface. The earliest deadline is at the top, and among equal ones the oldest bundle.
type bundleHeap []*Bundle

func (h bundleHeap) Len() int { return len(h) }

func (h bundleHeap) Less(i, j int) bool {
	if h[i].Deadline.Equal(h[j].Deadline) {
		return h[i].sequenceNumber < h[j].sequenceNumber
	}
	return h[i].Deadline.Before(h[j].Deadline)
}

func (h bundleHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *bundleHeap) Push(x any) { *h = append(*h, x.(*Bundle)) }

func (h *bundleHeap) Pop() any {
	last := len(*h) - 1
	bundle := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return bundle
}
