package lockview

import (
	"slices"
	"testing"
)

// The nodes truncate long lists of readers, so the exact count is unknown from 100 upwards.
func TestDescribeReaders(t *testing.T) {
	for count, want := range map[int]string{1: "1 reader", 99: "99 readers", 100: "100 or more readers", 200: "100 or more readers"} {
		if got := DescribeReaders(slices.Repeat([]string{"value"}, count)); got != want {
			t.Errorf("%d values: %q, want %q", count, got, want)
		}
	}
}
