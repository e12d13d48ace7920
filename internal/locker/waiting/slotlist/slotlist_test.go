package slotlist

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Each list is one node's page of free slots. next is the slot at which the next page starts, or 0 if none is needed.
func TestFreeAndNextPage(t *testing.T) {
	const majority = 2
	truncated := make([]int, protocol.MaxFreeSlotsListed)
	for i := range truncated {
		truncated[i] = i
	}
	for _, c := range []struct {
		name  string
		lists [][]int
		free  []int
		next  int
	}{
		{"a majority must list a slot", [][]int{{0, 2, 5}, {2, 3}, {3, 7}}, []int{2, 3}, 0},
		{"complete lists have nothing in common", [][]int{{0}, {1}, nil}, nil, 0},
		{"a truncated list may also contain a later slot", [][]int{truncated, {900}, nil}, nil, 900},
		{"two truncated lists continue where they end", [][]int{truncated, truncated, nil}, truncated, protocol.MaxFreeSlotsListed},
		{"lists of 100 slots may be truncated too", [][]int{truncated[:100], truncated[:100], nil}, truncated[:100], 100},
		{"shorter lists are complete", [][]int{truncated[:99], truncated[:99], nil}, truncated[:99], 0},
		{"one truncated list cannot form a majority", [][]int{truncated, nil, nil}, nil, 0},
		{"a page with free slots may have a successor", [][]int{truncated, {7, 900}, nil}, []int{7}, 900},
	} {
		if got := Free(c.lists, majority); !slices.Equal(got, c.free) {
			t.Errorf("%s: free are %v, want %v", c.name, got, c.free)
		}
		if got := NextPage(c.lists, majority); got != c.next {
			t.Errorf("%s: the next slot is %d, want %d", c.name, got, c.next)
		}
	}
}

// pageOf returns what a node with these free slots lists from a slot on.
func pageOf(free []int, first int) []int {
	index, _ := slices.BinarySearch(free, first)
	return free[index:min(len(free), index+protocol.MaxFreeSlotsListed)]
}

// Each node has random runs of free slots. No slot that is free on a majority may lie between two pages, and each
// further page must begin behind the shortest page before it that may have been cut short.
func TestPagesFindEverySlotThatIsFreeOnAMajority(t *testing.T) {
	const slots, majority = 600, 2
	random := rand.New(rand.NewPCG(1, 2))
	for fleet := range 100 {
		free := make([][]int, 3)
		for i := range free {
			isFree := random.IntN(2) == 0
			for slot := range slots {
				isFree = isFree != (random.IntN(60) == 0)
				if isFree {
					free[i] = append(free[i], slot)
				}
			}
		}
		var found []int
		for first, isLast := 0, false; !isLast; {
			pages := [][]int{pageOf(free[0], first), pageOf(free[1], first), pageOf(free[2], first)}
			found = append(found, Free(pages, majority)...)
			next := NextPage(pages, majority)
			isLast = next == 0
			if !isLast && next < first+protocol.MaxSlotsReadDirectly {
				t.Fatalf("fleet %d: the page from slot %d is followed by one from slot %d", fleet, first, next)
			}
			first = next
		}
		slices.Sort(found)
		if got, want := slices.Compact(found), Free(free, majority); !slices.Equal(got, want) {
			t.Fatalf("fleet %d: the pages show %v, want %v", fleet, got, want)
		}
	}
}
