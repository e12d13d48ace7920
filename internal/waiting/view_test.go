package waiting

import (
	"slices"
	"testing"

	"github.com/quorumlock/redlock/node"
)

func TestFreeSlots(t *testing.T) {
	cutShort := make([]int, node.MaxFree)
	for i := range cutShort {
		cutShort[i] = i
	}
	for _, c := range []struct {
		name  string
		lists [][]int
		want  []int
	}{
		{"a majority must list a slot", [][]int{{0, 2, 5}, {2, 3}, {3, 7}}, []int{2, 3}},
		{"complete lists have nothing in common", [][]int{{0}, {1}, nil}, nil},
		{"a list that was cut short may have the slot", [][]int{cutShort, {900}, nil}, []int{900}},
		{"certain slots come first", [][]int{cutShort, {7, 900}, nil}, []int{7}},
	} {
		if got := FreeSlots(c.lists, majority); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
