package freeslots

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
)

const maxAge = 100 * time.Millisecond

var (
	small = Semaphore{Family: "small", Permits: protocol.MaxSlotsReadDirectly}
	large = Semaphore{Family: "large", Permits: 1000}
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

func wantGuesses(t *testing.T, c *Cache, s Semaphore, mayOvertake bool, want ...int) {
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

func TestGuessesAreTheReleasedSlotsOfTheSemaphoreLatestFirst(t *testing.T) {
	c := NewCache(maxAge)
	release(c, small, 0, -1, 7, small.Permits, small.Permits-1, 0)
	wantGuesses(t, c, large, true)
	wantGuesses(t, c, small, true, small.Permits-1, 7, 0)
}

func TestSlotIsGivenToOneCallAtATime(t *testing.T) {
	ways := map[string]func(*Cache) (int, bool){
		"Guess": func(c *Cache) (int, bool) {
			release(c, small, 3)
			return c.Guess(small, true)
		},
		"Pick": func(c *Cache) (int, bool) { return c.Pick(small, []int{3}) },
	}
	for firstName, first := range ways {
		for secondName, second := range ways {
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

func TestCallThatMayNotOvertakeGuessesOnlyIfNobodyHasWaitedLately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(maxAge)
		release(c, small, 1)
		wantGuesses(t, c, small, false)
		c.SetContended(small, false)
		time.Sleep(maxAge - 1)
		wantGuesses(t, c, small, false, 1)
		release(c, small, 2)
		time.Sleep(time.Nanosecond)
		wantGuesses(t, c, small, false)

		// Contention ends the trust at once, and makes the slots from before useless to any call.
		c.SetContended(small, false)
		c.SetContended(small, true)
		release(c, small, 3)
		wantGuesses(t, c, small, false)
		wantGuesses(t, c, small, true, 3)
	})
}

func TestOnlyTheListingOfALargeSemaphoreServesLaterCalls(t *testing.T) {
	c := NewCache(maxAge)
	c.Pick(small, []int{1, 2, 3})
	wantGuesses(t, c, small, true)

	picked, _ := c.Pick(large, []int{1, 2, 3})
	c.EndRequest(large, picked)
	slots := append(guessAll(c, large, true), picked)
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
	if got := len(guessAll(c, large, true)); got != protocol.MaxFreeSlotsListed {
		t.Errorf("%d slots are remembered", got)
	}
	for n := range maxCachedSemaphores {
		c.AddReleased(strconv.Itoa(n), 0)
	}
	if got := len(c.hintsByKeyPrefix); got > maxCachedSemaphores {
		t.Errorf("%d semaphores are remembered", got)
	}
}
