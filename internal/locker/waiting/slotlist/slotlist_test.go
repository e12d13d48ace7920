package slotlist

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
)

func TestFreeAndNextPage(t *testing.T) {
	const majority = 2
	cutShort := make([]int, protocol.MaxFreeSlotsListed)
	for i := range cutShort {
		cutShort[i] = i
	}
	for _, c := range []struct {
		name  string
		lists [][]int
		free  []int
		next  int
	}{
		{"a majority must list a slot", [][]int{{0, 2, 5}, {2, 3}, {3, 7}}, []int{2, 3}, 0},
		{"complete lists have nothing in common", [][]int{{0}, {1}, nil}, nil, 0},
		{"a list that was cut short may go on to the slot", [][]int{cutShort, {900}, nil}, nil, 900},
		{"two such lists go on where they end", [][]int{cutShort, cutShort, nil}, cutShort, protocol.MaxFreeSlotsListed},
		{"so do lists of all that a sweep has left", [][]int{cutShort[:100], cutShort[:100], nil}, cutShort[:100], 100},
		{"shorter lists are complete", [][]int{cutShort[:99], cutShort[:99], nil}, cutShort[:99], 0},
		{"one list that was cut short leads nowhere", [][]int{cutShort, nil, nil}, nil, 0},
		{"a page may have some, and be followed by more", [][]int{cutShort, {7, 900}, nil}, []int{7}, 900},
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
