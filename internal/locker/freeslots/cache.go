// Package freeslots chooses which slots of a semaphore a Locker requests (R15).
//
// A call does not ask which slots are free before its first round. The [Cache] guesses instead: a slot that was recently
// free, or else the next in a rotation. The Cache also prevents concurrent calls of one Locker from requesting the same slot. Its
// entries are only hints, because a node that refuses a guess usually lists the free slots.
package freeslots

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// maxCachedSemaphores is the number of semaphores at which the Cache forgets everything, to bound its memory.
const maxCachedSemaphores = 1024

// Semaphore identifies a semaphore.
type Semaphore struct {
	// Family is the common prefix of the keys of the semaphore's slots.
	Family  string
	Permits int
}

// Cache has the hints of one Locker. It is safe for concurrent use, and its zero value is empty.
type Cache struct {
	mu               sync.Mutex
	hintsByKeyPrefix map[string]*hints
}

// hints is what is known about the slots of one semaphore.
type hints struct {
	// probablyFreeSlots lists the slots that may still be free. The last is the most likely.
	probablyFreeSlots []int

	// rotation counts the guesses without a hint. It starts at a random number, so that Lockers guess different slots.
	rotation uint64

	// slotsBeingAcquired is the set of slots that this Locker is trying to acquire right now.
	slotsBeingAcquired map[int]bool

	// callsSearchingForSlot counts the calls that are looking for a free slot without waiting in the nodes' queues.
	callsSearchingForSlot int
}

// hintsLocked returns the hints for the semaphore whose keys begin with family, and creates them if needed.
func (c *Cache) hintsLocked(family string) *hints {
	if h := c.hintsByKeyPrefix[family]; h != nil {
		return h
	}
	if c.hintsByKeyPrefix == nil || len(c.hintsByKeyPrefix) >= maxCachedSemaphores {
		c.hintsByKeyPrefix = make(map[string]*hints)
	}
	random := rand.NewPCG(uint64(time.Now().UnixNano()), 0) // With this seed, a simulation can be replayed.
	h := &hints{rotation: random.Uint64(), slotsBeingAcquired: make(map[int]bool)}
	c.hintsByKeyPrefix[family] = h
	return h
}

// BeginSearch counts the caller as searching for a free slot until EndSearch, unless limit calls are searching already.
func (c *Cache) BeginSearch(s Semaphore, limit int) (ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	if h.callsSearchingForSlot >= limit {
		return false
	}
	h.callsSearchingForSlot++
	return true
}

// EndSearch ends a search that BeginSearch has counted.
func (c *Cache) EndSearch(s Semaphore) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	h.callsSearchingForSlot = max(0, h.callsSearchingForSlot-1) // The Cache may have forgotten the search.
}

// AddReleased records that this Locker has released a slot.
func (c *Cache) AddReleased(family string, slot int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(family)
	if len(h.probablyFreeSlots) < protocol.MaxFreeSlotsListed && !slices.Contains(h.probablyFreeSlots, slot) {
		h.probablyFreeSlots = append(h.probablyFreeSlots, slot)
	}
}

// Guess returns count slots that may be free, and marks them as requested until EndRequest. It returns nil if other calls
// are requesting too many of the slots.
func (c *Cache) Guess(s Semaphore, count int) (slots []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	if len(h.slotsBeingAcquired)+count > s.Permits {
		return nil
	}
	for len(slots) < count {
		slot := h.nextGuess(s.Permits)
		// A negative slot comes from a plain lock whose name only looks like that of a permit.
		if 0 <= slot && slot < s.Permits && !h.slotsBeingAcquired[slot] {
			h.slotsBeingAcquired[slot] = true
			slots = append(slots, slot)
		}
	}
	return slots
}

// nextGuess returns the slot that was most recently known to be free. Without one it takes the slots in rotation, which
// avoids those that the Locker has just acquired.
func (h *hints) nextGuess(permits int) int {
	last := len(h.probablyFreeSlots) - 1
	if last < 0 {
		h.rotation++
		return int(h.rotation % uint64(permits))
	}
	slot := h.probablyFreeSlots[last]
	h.probablyFreeSlots = h.probablyFreeSlots[:last]
	return slot
}

// Pick returns one of the slots that the nodes have just listed as free, and marks it as requested until
// EndRequest. It picks at random, because other Lockers may have the same list. For a large semaphore it
// keeps the other slots for Guess. Pick takes ownership of free.
func (c *Cache) Pick(s Semaphore, free []int) (slot int, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	free = slices.DeleteFunc(free, func(slot int) bool { return h.slotsBeingAcquired[slot] })
	if len(free) == 0 {
		return 0, false
	}
	rand.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	if s.Permits > protocol.MaxSlotsReadDirectly {
		h.probablyFreeSlots = free[1:]
	}
	h.slotsBeingAcquired[free[0]] = true
	return free[0], true
}

// EndRequest records that the attempt to acquire slots from Guess or Pick is over.
func (c *Cache) EndRequest(s Semaphore, slots ...int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	for _, slot := range slots {
		delete(h.slotsBeingAcquired, slot)
	}
}
