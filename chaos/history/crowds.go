package history

import (
	"container/heap"
	"slices"
	"sort"
	"time"
)

// Crowd describes a violation of mutual exclusion: a hold that started while conflicting holds of the same lock were
// active.
type Crowd struct {
	Hold Record
	// Other is the conflicting hold that ends last.
	Other Record
	// Holders is the number of holders when Hold began, including Hold itself.
	Holders int
	// Room is the maximum number of holders allowed. It is 1 unless all of the holds are semaphore permits.
	Room int
}

// Crowds returns the holds that conflict with an active hold, ordered by start time. Shared holds do not conflict with
// each other, and a hold may start at the instant that another ends. If holders disagree on the size of a semaphore,
// the largest size in use applies.
//
// Crowds runs in O(n log n) time for n holds, regardless of how many overlap.
func Crowds(records []Record) (crowds []Crowd) {
	holds := Held(records)
	names := map[string]*holders{}
	for _, h := range holds {
		if names[h.Name] == nil {
			names[h.Name] = &holders{}
		}
		names[h.Name].ends = append(names[h.Name].ends, End(h))
	}
	for _, name := range names {
		slices.Sort(name.ends)
	}
	for i := range holds {
		h := &holds[i]
		if crowd, crowded := names[h.Name].crowd(h); crowded {
			crowds = append(crowds, crowd)
		}
		names[h.Name].add(h)
	}
	return crowds
}

// holders summarises the holds of one name that have begun so far in a sweep through time. A set of holds contains an
// open hold if and only if the hold that ends last is open, so one hold can stand for each set.
type holders struct {
	// ends has the sorted end times of all holds of the name, including those that have not begun.
	ends  []time.Duration
	begun int

	// last is the hold that ends last.
	last *Record
	// lastUnshared is the exclusive hold or permit that ends last.
	lastUnshared *Record
	// lastLock is the exclusive or shared hold that ends last.
	lastLock *Record
	permits  permitHeap
}

// crowd reports whether the open holds should have excluded h, which begins now.
func (s *holders) crowd(h *Record) (Crowd, bool) {
	open := func(other *Record) bool { return other != nil && End(*other) > h.Return }
	other := s.last
	if h.Mode == Shared {
		other = s.lastUnshared
	}
	if !open(other) {
		return Crowd{}, false
	}
	ended := sort.Search(len(s.ends), func(i int) bool { return s.ends[i] > h.Return })
	crowd := Crowd{Hold: *h, Other: *other, Holders: s.begun - ended + 1, Room: 1}
	if h.Mode == Permit && !open(s.lastLock) {
		for !open(s.permits[0]) { // The heap does not run empty, since other is an open permit.
			heap.Pop(&s.permits)
		}
		crowd.Room = max(1, h.Permits, s.permits[0].Permits)
	}
	return crowd, crowd.Holders > crowd.Room
}

// add records a hold that begins now.
func (s *holders) add(h *Record) {
	s.begun++
	s.last = endsLater(s.last, h)
	if h.Mode != Shared {
		s.lastUnshared = endsLater(s.lastUnshared, h)
	}
	if h.Mode == Permit {
		heap.Push(&s.permits, h)
	} else {
		s.lastLock = endsLater(s.lastLock, h)
	}
}

// endsLater returns whichever hold ends later. The first may be nil.
func endsLater(first, second *Record) *Record {
	if first == nil || End(*second) > End(*first) {
		return second
	}
	return first
}

// permitHeap is a heap of holds whose top is the hold with the largest Permits.
type permitHeap []*Record

func (p permitHeap) Len() int           { return len(p) }
func (p permitHeap) Less(i, j int) bool { return p[i].Permits > p[j].Permits }
func (p permitHeap) Swap(i, j int)      { p[i], p[j] = p[j], p[i] }
func (p *permitHeap) Push(permit any)   { *p = append(*p, permit.(*Record)) }

func (p *permitHeap) Pop() any {
	last := (*p)[len(*p)-1]
	*p = (*p)[:len(*p)-1]
	return last
}
