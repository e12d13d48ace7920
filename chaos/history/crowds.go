package history

import (
	"container/heap"
	"slices"
	"sort"
	"time"
)

// Crowd is a hold that began while its name had no room for it.
type Crowd struct {
	Hold Record
	// Other is the one that ends last of the holds that were in its way.
	Other Record
	// Holders is how many held the name when Hold began, with that.
	Holders int
	// Room is how many may: one, unless all of them had permits.
	Room int
}

// Crowds returns the holds that found no room, in the order in which they began. Shared holds
// are not in the way of one another. Where the number of permits is changed, the largest in use
// counts. One hold may begin at the moment at which another ends.
//
// It takes O(n log n) steps for n holds, however many of them are simultaneous.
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

// holders sums up the holds of one name that have begun, for a sweep through time. Of any group
// of them, some hold is still open if and only if the one that ends last is.
type holders struct {
	ends  []time.Duration // of all holds of the name, in order
	begun int

	last         *Record // ends last of all
	lastUnshared *Record // ends last of the exclusive holds and permits
	lastLock     *Record // ends last of the exclusive and shared holds
	permits      permitHeap
}

// crowd says whether a hold that begins now finds no room.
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

// add takes a hold that begins now.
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

// endsLater returns the one of two holds that ends later. The first may be nil.
func endsLater(first, second *Record) *Record {
	if first == nil || End(*second) > End(*first) {
		return second
	}
	return first
}

// permitHeap has on its top the permit whose semaphore is the largest.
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
