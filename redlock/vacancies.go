package redlock

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
)

// vacancies is what a Locker remembers about the free slots of its semaphores. It saves a round trip
// before a permit, and keeps calls of the Locker from asking for the same slot. It is only a hint.
type vacancies struct {
	fresh time.Duration // how long an observation that nobody waited is trusted

	mu       sync.Mutex
	families map[string]*family
}

// family is what is known of the slots of one semaphore.
type family struct {
	free      []int        // slots that may still be free; the last is the best bet
	asked     map[int]bool // slots that a round of this Locker is asking for
	searchers int          // calls that are looking for a slot by themselves
	quiet     time.Time    // when nobody waited
}

// of returns what is known about a family. v.mu is held.
func (v *vacancies) of(name string) *family {
	f := v.families[name]
	if f == nil {
		if v.families == nil || len(v.families) >= maxRemembered {
			v.families = make(map[string]*family)
		}
		f = &family{asked: make(map[int]bool)}
		v.families[name] = f
	}
	return f
}

// maxSearchers is how many calls that may wait look for a slot by themselves at one time.
const maxSearchers = 8

func (v *vacancies) searchers(s *Semaphore) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.of(s.family).searchers
}

// beginSearch counts a searcher until end is called.
func (v *vacancies) beginSearch(s *Semaphore) (end func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.of(s.family)
	f.searchers++
	return func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		f.searchers--
	}
}

// released notes that a slot was released.
func (v *vacancies) released(name string, slot int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if f := v.of(name); len(f.free) < node.MaxFree && !slices.Contains(f.free, slot) {
		f.free = append(f.free, slot)
	}
}

// guess returns a slot that may still be free, and marks it as asked for. Waiters have been told
// about it, so guess returns none unless push is set or nobody waited a moment ago.
func (v *vacancies) guess(s *Semaphore, push bool) (slot int, ok bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.of(s.family)
	if !push && time.Since(f.quiet) >= v.fresh {
		return 0, false
	}
	for len(f.free) > 0 {
		slot = f.free[len(f.free)-1]
		f.free = f.free[:len(f.free)-1]
		if 0 <= slot && slot < s.permits && !f.asked[slot] { // below 0: a lock that is only named like a permit
			f.asked[slot] = true
			return slot, true
		}
	}
	return 0, false
}

// pick returns one of the slots that the nodes have called free, at random since other Lockers may
// pick too, and marks it as asked for. Of a large semaphore it keeps the others for guess.
func (v *vacancies) pick(s *Semaphore, free []int) (slot int, ok bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.of(s.family)
	free = slices.DeleteFunc(free, func(slot int) bool { return f.asked[slot] })
	if len(free) == 0 {
		return 0, false
	}
	rand.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	if s.permits > node.MaxSlots {
		f.free = free[1:]
	}
	f.asked[free[0]] = true
	return free[0], true
}

// answered is called when the round for a slot of guess or pick is over.
func (v *vacancies) answered(s *Semaphore, slot int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.of(s.family).asked, slot)
}

// saw notes whether free slots were there for the taking. If not, what is known of them is out of date.
func (v *vacancies) saw(s *Semaphore, quiet bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.of(s.family)
	if quiet {
		f.quiet = time.Now()
	} else {
		f.quiet = time.Time{}
		f.free = nil
	}
}
