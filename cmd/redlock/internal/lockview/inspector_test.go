package lockview

import (
	"slices"
	"testing"
)

// The nodes list only some of many readers, so their number is not known.
func TestDescribeReaders(t *testing.T) {
	for count, want := range map[int]string{1: "1 reader", 99: "99 readers", 100: "100 or more readers", 200: "100 or more readers"} {
		if got := DescribeReaders(slices.Repeat([]string{"value"}, count)); got != want {
			t.Errorf("%d values: %q, want %q", count, got, want)
		}
	}
}
