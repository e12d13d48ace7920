package freeslots

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

var (
	small = Semaphore{Family: "small", Permits: protocol.MaxSlotsReadDirectly}
	large = Semaphore{Family: "large", Permits: 1000}
)

// guessAndEnd guesses count slots, and ends the request for them.
func guessAndEnd(c *Cache, s Semaphore, count int) []int {
	slots := c.Guess(s, count)
	c.EndRequest(s, slots...)
	return slots
}

func assertSlots(t *testing.T, got []int, want ...int) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("the slots are %v, want %v", got, want)
	}
}

// cachedSlots returns the slots that Guess prefers to the rotation.
func cachedSlots(c *Cache, s Semaphore) []int { return c.hintsLocked(s.Family).probablyFreeSlots }

func release(c *Cache, s Semaphore, slots ...int) {
	for _, slot := range slots {
		c.AddReleased(s.Family, slot)
	}
}

// Slots that are out of range or already cached are ignored.
func TestGuessesAreTheReleasedSlotsOfTheSemaphoreLatestFirst(t *testing.T) {
	c := new(Cache)
	release(c, small, 0, -1, 7, small.Permits, small.Permits-1, 0)
	assertSlots(t, cachedSlots(c, large))
	assertSlots(t, c.Guess(small, 3), small.Permits-1, 7, 0)
	assertSlots(t, cachedSlots(c, small))
}

func TestSlotThatIsReleasedTwiceIsCachedOnce(t *testing.T) {
	c := new(Cache)
	release(c, small, 3, 3)
	assertSlots(t, cachedSlots(c, small), 3)
}

func TestSlotIsGivenToOneCallAtATime(t *testing.T) {
	givesSlot3 := map[string]func(*Cache) bool{
		"Guess": func(c *Cache) bool {
			release(c, small, 3)
			return slices.Contains(c.Guess(small, 1), 3)
		},
		"Pick": func(c *Cache) bool {
			slot, ok := c.Pick(small, []int{3})
			return ok && slot == 3
		},
	}
	for firstName, first := range givesSlot3 {
		for secondName, second := range givesSlot3 {
			c := new(Cache)
			if !first(c) {
				t.Errorf("%s withholds a slot that no call has", firstName)
			}
			if second(c) {
				t.Errorf("%s returns the slot that a call has from %s", secondName, firstName)
			}
			c.EndRequest(small, 3)
			if !second(c) {
				t.Errorf("%s withholds the slot after the request has ended", secondName)
			}
		}
	}
}

// The rotation returns to a slot as late as possible, because the Locker may still hold that slot.
func TestGuessesWithoutAHintRotateThroughAllSlots(t *testing.T) {
	c := new(Cache)
	first := guessAndEnd(c, small, 1)[0]
	for i := 1; i <= small.Permits; i++ {
		assertSlots(t, guessAndEnd(c, small, 1), (first+i)%small.Permits)
	}
	released := (first + 50) % small.Permits
	release(c, small, released)
	assertSlots(t, guessAndEnd(c, small, 2), released, (first+1)%small.Permits)
}

func TestGuessReturnsNothingIfOtherCallsRequestTooManySlots(t *testing.T) {
	c := new(Cache)
	requested := c.Guess(small, small.Permits-2)
	assertSlots(t, c.Guess(small, 3))
	if rest := c.Guess(small, 2); len(rest) != 2 {
		t.Errorf("the remaining slots are %v, want two", rest)
	}
	assertSlots(t, c.Guess(small, 1))
	c.EndRequest(small, requested[5], requested[9])
	assertSlots(t, c.Guess(small, 2), requested[5], requested[9])
}

// Lockers must guess different slots, but a simulation in virtual time must be repeatable.
func TestStartOfTheRotationDependsOnlyOnTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		starts := make(map[int]bool)
		for range 20 {
			time.Sleep(time.Millisecond)
			start := new(Cache).Guess(large, 1)[0]
			assertSlots(t, new(Cache).Guess(large, 1), start)
			starts[start] = true
		}
		if len(starts) < 15 {
			t.Errorf("20 Lockers have started only at %v", starts)
		}
	})
}

func TestOnlyTheListingOfALargeSemaphoreServesLaterCalls(t *testing.T) {
	c := new(Cache)
	c.Pick(small, []int{1, 2, 3})
	assertSlots(t, cachedSlots(c, small))

	picked, _ := c.Pick(large, []int{1, 2, 3})
	c.EndRequest(large, picked)
	slots := append(c.Guess(large, 2), picked)
	slices.Sort(slots)
	assertSlots(t, slots, 1, 2, 3)
}

// Lockers with the same listing would collide if each took the same slot.
func TestLockersPickDifferentSlots(t *testing.T) {
	picked := make(map[int]bool)
	for range 200 {
		slot, _ := new(Cache).Pick(small, []int{1, 2, 3})
		picked[slot] = true
	}
	if len(picked) != 3 {
		t.Errorf("200 Lockers have picked only %v", picked)
	}
}

func TestSearchesAreLimitedForEachSemaphore(t *testing.T) {
	const limit = 2
	c := new(Cache)
	got := []bool{c.BeginSearch(small, limit), c.BeginSearch(small, limit), c.BeginSearch(small, limit), c.BeginSearch(large, limit)}
	c.EndSearch(small)
	got = append(got, c.BeginSearch(small, limit), c.BeginSearch(small, limit))
	if want := []bool{true, true, false, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("the results are %v, want %v", got, want)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	c := new(Cache)
	for slot := range large.Permits {
		release(c, large, slot)
	}
	if got := len(cachedSlots(c, large)); got != protocol.MaxFreeSlotsListed {
		t.Errorf("%d slots are remembered", got)
	}
	for n := range maxCachedSemaphores {
		c.AddReleased(strconv.Itoa(n), 0)
	}
	if got := len(c.hintsByKeyPrefix); got > maxCachedSemaphores {
		t.Errorf("%d semaphores are remembered", got)
	}
}
