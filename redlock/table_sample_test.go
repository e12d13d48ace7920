package redlock_test

import (
	"flag"
	"os"

	"github.com/quorumlock/redlock/internal/test/racecrash"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// The strides of the samples are primes, so that they do not keep meeting the same state, fate or moment.
const (
	shortStride = 23
	slowStride  = 5
	dailyStride = 13
)

var tableDay = flag.Int("day", 0, "play only the cells of this day; 13 consecutive days cover a table")

// sampleOf returns the cells of a table that this run plays. Samples with consecutive offsets have different cells.
func sampleOf[Cell any](cells []Cell, offset int) (sample []Cell) {
	stride := shortStride
	switch {
	case *tableDay > 0:
		stride = dailyStride
		offset += *tableDay
	case os.Getenv("TABLE") != "" || os.Getenv("REDLOCK_TEST_LONG") != "":
		return cells
	case slowtest.Enabled() && !racecrash.On:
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
