package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestOverlapIsTheTimeWithTwoHolders(t *testing.T) {
	start := time.Now()
	at := func(seconds time.Duration) time.Time { return start.Add(seconds * time.Second) }
	unchallenged := &contestedLock{holderUntil: at(10)}
	takenInTurn := &contestedLock{holderUntil: at(10), contenderFrom: at(11), contenderUntil: at(21)}
	takenEarly := &contestedLock{holderUntil: at(10), contenderFrom: at(3), contenderUntil: at(13)}
	outlasted := &contestedLock{holderUntil: at(30), contenderFrom: at(3), contenderUntil: at(8)}

	require.Equal(t, "overlap without a second holder", unchallenged.overlap(), 0)
	require.Equal(t, "overlap of successive holders", takenInTurn.overlap(), 0)
	require.Equal(t, "overlap that the holder ends", takenEarly.overlap(), 7*time.Second)
	require.Equal(t, "overlap that the contender ends", outlasted.overlap(), 5*time.Second)
	locks := []*contestedLock{outlasted, takenEarly, takenInTurn}
	require.Equal(t, "longest overlap", longestOverlap(locks), 7*time.Second)
}

// The test runs the real failovers with a short TTL. Best-effort mode is the negative control: it has no quarantine, so
// the workload must find two holders in this library too.
func TestEndpointFailovers(t *testing.T) {
	redlocktest.RequireServer(t)
	const ttl = 2 * time.Second
	guarded := overlapWorkload{ttl, []redlock.Option{redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl)}}
	bestEffort := overlapWorkload{ttl, []redlock.Option{redlock.WithTTL(ttl), redlock.WithBestEffort()}}
	crash, planned := endpointFailovers[0], endpointFailovers[1]
	const control = "crash in best-effort mode"

	r := must(parseArgs(strings.Fields("maintenance --rounds 1")))
	var measured map[string]series
	require.NoError(t, catchAbort(func() {
		measured = r.measureConcurrently(map[string]func() numbers{
			crash.name:   func() numbers { return guarded.measure(crash, 0) },
			planned.name: func() numbers { return guarded.measure(planned, 0) },
			control:      func() numbers { return bestEffort.measure(crash, 0) },
		})
	}))

	for _, c := range []struct {
		row                                 string
		library                             library
		overlaps, losesLocks, isQuarantined bool
	}{
		{row: crash.name, library: redlockLibrary, losesLocks: true, isQuarantined: true},
		{row: crash.name, library: redsyncLibrary, losesLocks: true, overlaps: true},
		{row: control, library: redlockLibrary, losesLocks: true, overlaps: true},
		{row: planned.name, library: redlockLibrary, isQuarantined: true},
		{row: planned.name, library: redsyncLibrary},
	} {
		n := measured[c.row][0]
		get := func(number string) float64 { return n.get(c.library.key(number)) }
		if (get("lease overlap") > 0) != c.overlaps || (get("renewed overlap") > 0) != c.overlaps {
			t.Errorf("%s, %s: want overlap = %t, got %v", c.row, c.library, c.overlaps, n)
		}
		// A busy machine can cause more losses and a longer pause, so only the lower bounds are checked.
		if c.losesLocks && get("lost") < unreplicatedLocks {
			t.Errorf("%s, %s: want at least %d lost locks, got %v", c.row, c.library, unreplicatedLocks, n)
		}
		if c.isQuarantined && get("pause") < ttl.Seconds() {
			t.Errorf("%s, %s: want a pause of at least %v, got %v", c.row, c.library, ttl, n)
		}
	}

	r.reportFailovers(endpointFailovers, measured)
	page := string(must(os.ReadFile("../docs/internals/benchmarks.md")))
	_, documented, _ := tableAbove(page, "(`go -C bench run . maintenance --rows endpoint ")
	if r.refill(documented) == "" {
		t.Errorf("the documented table is missing, or has cells that the suite did not measure:\n%s", documented)
	}
}
