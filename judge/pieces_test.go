package main

import (
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/quorumlock/redlock/internal/test/require"
)

// uncutVerdict checks the lock "a" in one search, in which each grant may take effect at any moment of its call.
func uncutVerdict(h *history) verdict {
	ops := operations(h.holdsByName["a"])
	for i, op := range ops {
		if g, isGrant := op.Input.(grant); isGrant {
			ops[i].Call = int64(g.called)
			ops[i].Return = int64(g.returned)
		}
	}
	switch {
	case !porcupine.CheckOperations(model(lock{}, exclusion), ops):
		return twoHolders
	case h.hasTokens && !porcupine.CheckOperations(model(lock{}, fencedExclusion), ops):
		return badTokens
	}
	return accepted
}

// randomHistory returns a short history that is valid or nearly valid. Its times and tokens are small, so that many are
// equal. Calls overlap, and some locks have expired by the time their calls return.
func randomHistory(random *rand.Rand) string {
	records := []string{writer(0, 0, 1, 1)} // A history without a holder would be undecided.
	now := 1
	for i := range 1 + random.IntN(7) {
		called := now - random.IntN(now+1)/(1+random.IntN(4))
		returned := now + random.IntN(3)
		ended := returned + random.IntN(3)
		token := 2 * (i + 1)
		if random.IntN(6) == 0 {
			token += random.IntN(9) - 4
		}
		switch random.IntN(8) {
		case 0, 1: // The lock expires before its call returns, possibly after later grants.
			returned += random.IntN(8)
			ended = returned
		case 2: // The next hold may overlap this one.
		default:
			now = ended + random.IntN(2)
		}
		token = max(token, 0)
		if random.IntN(3) == 0 {
			records = append(records, reader(called, returned, ended, token))
		} else {
			records = append(records, writer(called, returned, ended, token))
		}
	}
	random.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	if random.IntN(10) == 0 {
		return unfencedHeader + strings.Join(records, "") + finalRecord
	}
	return fenced(records...)
}

// Narrowing and cutting must not change any verdict. A history is cut between any two moments, so every violation that
// involves two moments spans a cut.
func TestPiecesGetTheVerdictOfTheUncutHistory(t *testing.T) {
	const seeds = 10_000
	seen := make(map[verdict]int)
	for seed := range uint64(seeds) {
		text := randomHistory(rand.New(rand.NewPCG(seed, 0)))
		h, err := readHistory(strings.NewReader(text))
		require.NoError(t, err)
		want := uncutVerdict(h)
		if got, reason := checkHistory(strings.NewReader(text), hangTimeout); got != want {
			t.Fatalf("seed %d: got %q (%s), want %q:\n%s", seed, got, reason, want, text)
		}
		seen[want]++
	}
	t.Log(seen)
	for _, v := range []verdict{accepted, twoHolders, badTokens} {
		if seen[v] < seeds/20 {
			t.Errorf("only %d histories got the verdict %q", seen[v], v)
		}
	}
}

// bytesAllocatedFor checks a history in which eight clients are always waiting, and returns the memory allocated.
func bytesAllocatedFor(t *testing.T, acquisitions int) uint64 {
	var records []string
	for i := 1; i <= acquisitions; i++ {
		records = append(records, writer(10*i, 10*i+80, 10*i+85, i))
	}
	file := strings.NewReader(fenced(records...))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got, reason := checkHistory(file, hangTimeout)
	runtime.ReadMemStats(&after)
	if got != accepted {
		t.Fatalf("got %q (%s), want %q", got, reason, accepted)
	}
	return after.TotalAlloc - before.TotalAlloc
}

// Memory must grow linearly, even if there is no moment at which no call is open.
func TestMemoryGrowsLinearlyUnderContention(t *testing.T) {
	short := bytesAllocatedFor(t, 1_000)
	long := bytesAllocatedFor(t, 10_000)
	if long > 15*short {
		t.Errorf("%d bytes for 1,000 acquisitions, but %d for 10,000", short, long)
	}
}

// Calls that return late, after their locks have expired, are all narrowed to the moment of the next grant. Only one
// order of that piece is legal, and a search that starts with another order takes exponential time.
func TestManyGrantsNarrowedToOneMoment(t *testing.T) {
	const late = 60
	var records []string
	for i := 1; i <= late; i++ {
		records = append(records, writer(10*i, 2000+i, 2000+i, i, lostWithExpiry(10*i+5)))
	}
	records = append(records, writer(1000, 1001, 1002, late+1))
	if got, reason := checkHistory(strings.NewReader(fenced(records...)), 3*time.Second); got != accepted {
		t.Errorf("got %q (%s), want %q", got, reason, accepted)
	}
}

// The pieces of one lock share the timeout. Otherwise the time limit would grow with the length of the history.
func TestPiecesShareTheTimeout(t *testing.T) {
	var holds []hold
	for i := range 100 {
		now := time.Duration(10 * i)
		h := hold{shared: true, called: now, returned: now, granted: now, ended: now + 1}
		holds = append(holds, h, h)
	}
	slowRule := func(lock, hold) bool {
		time.Sleep(time.Second)
		return true
	}
	synctest.Test(t, func(t *testing.T) {
		const timeout = 4500 * time.Millisecond
		began := time.Now()
		result, _ := checkInPieces(holds, slowRule, timeout)
		if took := time.Since(began); result != porcupine.Unknown || took > timeout+time.Second {
			t.Errorf("got %v after %v, want %v after about %v", result, took, porcupine.Unknown, timeout)
		}
	})
}
