package redlock_test

import (
	"flag"
	"os"

	"github.com/quorumlock/redlock/internal/test/racecrash"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// The strides are prime, so that a sample does not always select the same fleet state, interruption or time.
const (
	shortStride = 23
	slowStride  = 5
	dailyStride = 13
)

var sampleDay = flag.Int("day", 0, "run only the cases of this day; 13 consecutive days cover a table")

// sampleOf returns the cases of a matrix that this run runs. Samples with consecutive offsets have different cases.
func sampleOf[Case any](cases []Case, offset int) (sample []Case) {
	stride := shortStride
	switch {
	case *sampleDay > 0:
		stride = dailyStride
		offset += *sampleDay
	case os.Getenv("TABLE") != "" || os.Getenv("REDLOCK_TEST_LONG") != "":
		return cases
	case slowtest.Enabled() && !racecrash.On:
		stride = slowStride
	}
	for i := offset % stride; i < len(cases); i += stride {
		sample = append(sample, cases[i])
	}
	return sample
}

// rankOfKind numbers the base kinds from 0, and likewise the other kinds. All base kinds have the same cases, and
// there are more of them than slowStride. So with the rank as the offset, the slow run runs each usual pair of calls
// at each of its moments on at least one base kind.
func rankOfKind(index int) (rank int) {
	for _, earlier := range handleKinds[:index] {
		if earlier.traits&baseKind == handleKinds[index].traits&baseKind {
			rank++
		}
	}
	return rank
}
