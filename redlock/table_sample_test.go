package redlock_test

import (
	"os"

	"github.com/quorumlock/redlock/internal/racecrash"
	"github.com/quorumlock/redlock/internal/slowtest"
)

// The strides of the samples are primes, so that they do not keep meeting the same state, fate or moment.
const (
	shortStride = 23
	slowStride  = 5
)

// sampleOf returns the cells of a table that this run plays. Samples with consecutive offsets have different cells.
func sampleOf[Cell any](cells []Cell, offset int) (sample []Cell) {
	if os.Getenv("TABLE") != "" || os.Getenv("REDLOCK_TEST_LONG") != "" {
		return cells
	}
	stride := shortStride
	if slowtest.Enabled() && !racecrash.On {
		stride = slowStride
	}
	for i := offset % stride; i < len(cells); i += stride {
		sample = append(sample, cells[i])
	}
	return sample
}

// rankOfKind numbers the base kinds from 0, and likewise the other kinds. All base kinds have the same cells, and
// there are more of them than slowStride. So with the rank as the offset, the slow run plays each usual pair of calls
// at each of its moments on at least one base kind.
func rankOfKind(index int) (rank int) {
	for _, earlier := range kinds[:index] {
		if earlier.is&base == kinds[index].is&base {
			rank++
		}
	}
	return rank
}
