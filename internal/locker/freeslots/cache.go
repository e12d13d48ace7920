// Package freeslots caches which slots of a Locker's semaphores were recently free (R15).
//
// Acquiring a permit normally takes two round trips: one to find a free slot, and one to lock it. A hit in the [Cache]
// saves the first. The Cache also prevents concurrent calls of one Locker from requesting the same slot. Its entries
// are only hints: a stale entry costs just one failed round.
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

// Cache has the hints of one Locker. It is safe for concurrent use.
type Cache struct {
	// maxAge is how long the Cache trusts the observation that a semaphore had no waiters.
	maxAge time.Duration

	mu               sync.Mutex
	hintsByKeyPrefix map[string]*hints
}

// hints is what is known about the slots of one semaphore.
type hints struct {
	// probablyFreeSlots lists the slots that may still be free. The last is the most likely.
	probablyFreeSlots []int

	// slotsBeingAcquired is the set of slots that this Locker is trying to acquire right now.
	slotsBeingAcquired map[int]bool

	// callsSearchingForSlot counts the calls that are looking for a free slot without waiting in the nodes' queues.
	callsSearchingForSlot int

	// lastSeenUncontendedAt is when the nodes last reported that no waiter needed the free slots.
	lastSeenUncontendedAt time.Time
}

// NewCache makes an empty Cache, which trusts for maxAge that a semaphore has no waiters.
func NewCache(maxAge time.Duration) *Cache { return &Cache{maxAge: maxAge} }

// hintsLocked returns the hints for the semaphore whose keys begin with family, and creates them if needed.
func (c *Cache) hintsLocked(family string) *hints {
	if h := c.hintsByKeyPrefix[family]; h != nil {
		return h
	}
	if c.hintsByKeyPrefix == nil || len(c.hintsByKeyPrefix) >= maxCachedSemaphores {
		c.hintsByKeyPrefix = make(map[string]*hints)
	}
	h := &hints{slotsBeingAcquired: make(map[int]bool)}
	c.hintsByKeyPrefix[family] = h
	return h
}

// Searchers returns the number of calls that are searching for a free slot; see BeginSearch.
func (c *Cache) Searchers(s Semaphore) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hintsLocked(s.Family).callsSearchingForSlot
}

// BeginSearch counts the caller as searching for a free slot, until the caller calls endSearch.
func (c *Cache) BeginSearch(s Semaphore) (endSearch func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	h.callsSearchingForSlot++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		h.callsSearchingForSlot--
	}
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

// Guess returns a slot that may still be free, and marks it as requested until EndRequest. If there are
// waiters, the nodes have offered that slot to them. So Guess returns a slot only if the caller may overtake
// waiters, or if there were no waiters a moment ago.
func (c *Cache) Guess(s Semaphore, mayOvertake bool) (slot int, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	if !mayOvertake && time.Since(h.lastSeenUncontendedAt) >= c.maxAge {
		return 0, false
	}
	for len(h.probablyFreeSlots) > 0 {
		last := len(h.probablyFreeSlots) - 1
		slot = h.probablyFreeSlots[last]
		h.probablyFreeSlots = h.probablyFreeSlots[:last]
		// A negative slot comes from a plain lock whose name only looks like that of a permit.
		if 0 <= slot && slot < s.Permits && !h.slotsBeingAcquired[slot] {
			h.slotsBeingAcquired[slot] = true
			return slot, true
		}
	}
	return 0, false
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

// EndRequest records that the attempt to acquire a slot from Guess or Pick is over.
func (c *Cache) EndRequest(s Semaphore, slot int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.hintsLocked(s.Family).slotsBeingAcquired, slot)
}

// SetContended records whether other clients compete for the free slots. If they do, the remembered slots
// are out of date.
func (c *Cache) SetContended(s Semaphore, contended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hintsLocked(s.Family)
	if contended {
		h.lastSeenUncontendedAt = time.Time{}
		h.probablyFreeSlots = nil
	} else {
		h.lastSeenUncontendedAt = time.Now()
	}
}
