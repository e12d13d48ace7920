package freeslots

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // This lets synctest run under -race.
)

const maxAge = 100 * time.Millisecond

var (
	small = Semaphore{Family: "small", Permits: protocol.MaxSlotsReadDirectly}
	large = Semaphore{Family: "large", Permits: 1000}
)

// These values of the mayOvertake argument say whether a call may acquire ahead of waiting calls.
const (
	withOvertaking    = true
	withoutOvertaking = false
)

// guessAll returns the slots that the Cache suggests until it has none left.
func guessAll(c *Cache, s Semaphore, mayOvertake bool) (slots []int) {
	for len(slots) <= s.Permits {
		slot, ok := c.Guess(s, mayOvertake)
		if !ok {
			break
		}
		slots = append(slots, slot)
	}
	return slots
}

func assertGuesses(t *testing.T, c *Cache, s Semaphore, mayOvertake bool, want ...int) {
	t.Helper()
	if got := guessAll(c, s, mayOvertake); !slices.Equal(got, want) {
		t.Errorf("the guesses are %v, want %v", got, want)
	}
}

func release(c *Cache, s Semaphore, slots ...int) {
	for _, slot := range slots {
		c.AddReleased(s.Family, slot)
	}
}

// Slots that are out of range or already cached are ignored.
func TestGuessesAreTheReleasedSlotsOfTheSemaphoreLatestFirst(t *testing.T) {
	c := NewCache(maxAge)
	release(c, small, 0, -1, 7, small.Permits, small.Permits-1, 0)
	assertGuesses(t, c, large, withOvertaking)
	assertGuesses(t, c, small, withOvertaking, small.Permits-1, 7, 0)
}

func TestSlotIsGivenToOneCallAtATime(t *testing.T) {
	methods := map[string]func(*Cache) (int, bool){
		"Guess": func(c *Cache) (int, bool) {
			release(c, small, 3)
			return c.Guess(small, withOvertaking)
		},
		"Pick": func(c *Cache) (int, bool) { return c.Pick(small, []int{3}) },
	}
	for firstName, first := range methods {
		for secondName, second := range methods {
			c := NewCache(maxAge)
			if slot, ok := first(c); !ok || slot != 3 {
				t.Errorf("%s returns %d, %v", firstName, slot, ok)
			}
			if _, ok := second(c); ok {
				t.Errorf("%s returns the slot that a call has from %s", secondName, firstName)
			}
			c.EndRequest(small, 3)
			if _, ok := second(c); !ok {
				t.Errorf("%s withholds the slot after the request has ended", secondName)
			}
		}
	}
}

func TestCallThatMayNotOvertakeGuessesOnlyIfRecentlyUncontended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(maxAge)
		release(c, small, 1)
		assertGuesses(t, c, small, withoutOvertaking)
		c.SetContended(small, false)
		time.Sleep(maxAge - 1)
		assertGuesses(t, c, small, withoutOvertaking, 1)
		release(c, small, 2)
		time.Sleep(time.Nanosecond)
		assertGuesses(t, c, small, withoutOvertaking)

		// Contention immediately stops guesses for calls that may not overtake, and discards the cached slots.
		c.SetContended(small, false)
		c.SetContended(small, true)
		release(c, small, 3)
		assertGuesses(t, c, small, withoutOvertaking)
		assertGuesses(t, c, small, withOvertaking, 3)
	})
}

func TestOnlyTheListingOfALargeSemaphoreServesLaterCalls(t *testing.T) {
	c := NewCache(maxAge)
	c.Pick(small, []int{1, 2, 3})
	assertGuesses(t, c, small, withOvertaking)

	picked, _ := c.Pick(large, []int{1, 2, 3})
	c.EndRequest(large, picked)
	slots := append(guessAll(c, large, withOvertaking), picked)
	slices.Sort(slots)
	if !slices.Equal(slots, []int{1, 2, 3}) {
		t.Errorf("the calls get the slots %v, want each listed slot once", slots)
	}
}

// Lockers with the same listing would collide if each took the same slot.
func TestLockersPickDifferentSlots(t *testing.T) {
	picked := make(map[int]bool)
	for range 200 {
		slot, _ := NewCache(maxAge).Pick(small, []int{1, 2, 3})
		picked[slot] = true
	}
	if len(picked) != 3 {
		t.Errorf("200 Lockers have picked only %v", picked)
	}
}

func TestSearchersAreCountedForEachSemaphore(t *testing.T) {
	c := NewCache(maxAge)
	endSearch := c.BeginSearch(small)
	c.BeginSearch(small)
	c.BeginSearch(small)
	endSearch()
	if got := []int{c.Searchers(small), c.Searchers(large)}; !slices.Equal(got, []int{2, 0}) {
		t.Errorf("the searchers are %v, want 2 and 0", got)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	c := NewCache(maxAge)
	for slot := range large.Permits {
		release(c, large, slot)
	}
	if got := len(guessAll(c, large, withOvertaking)); got != protocol.MaxFreeSlotsListed {
		t.Errorf("%d slots are remembered", got)
	}
	for n := range maxCachedSemaphores {
		c.AddReleased(strconv.Itoa(n), 0)
	}
	if got := len(c.hintsByKeyPrefix); got > maxCachedSemaphores {
		t.Errorf("%d semaphores are remembered", got)
	}
}
