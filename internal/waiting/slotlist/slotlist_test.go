package slotlist

import (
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
		{"one such list alone leads nowhere", [][]int{cutShort, nil, nil}, nil, 0},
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
