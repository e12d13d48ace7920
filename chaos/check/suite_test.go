package check

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/test/require"
)

var update = flag.Bool("update", false, "rewrite testdata/verdicts.txt")

const ms = time.Millisecond

func mustLoadHistory(t *testing.T, name string) string {
	text, err := os.ReadFile("../testdata/histories/" + name)
	require.NoError(t, err)
	return string(text)
}

func mustCheckHistory(t *testing.T, text string, floors Tally) Summary {
	_, sum, err := Read(strings.NewReader(text), floors)
	require.NoError(t, err)
	return sum
}

// Saved histories keep their verdicts. Each violation is found only by the checkers that should see it, even if its
// rule is waived.
func TestSavedHistories(t *testing.T) {
	files, err := filepath.Glob("../testdata/histories/*.jsonl")
	require.NoError(t, err)
	var got strings.Builder
	for _, file := range files {
		name := filepath.Base(file)
		sum := mustCheckHistory(t, mustLoadHistory(t, name), Tally{})
		passes := !slices.ContainsFunc(sum.Results, func(r Result) bool { return !r.Passes() })
		if good := strings.HasPrefix(name, "good"); good != (sum.Verdict == True) || good != passes {
			t.Errorf("%s: %+v", name, sum.Results)
		}
		fmt.Fprintf(&got, "%s: %v, by %q", name, sum.Verdict, Kinds(sum.Violations()))
		for _, c := range []Claim{C1, C2, C3, C4} {
			if v, claimed := sum.Claim(c); claimed {
				fmt.Fprintf(&got, ", %s %v", c, v)
			}
		}
		for _, r := range sum.Results {
			for _, f := range r.Findings {
				fmt.Fprintf(&got, "\n\t%s, %s, %q, %v to %v: %s", r.Name, f.Kind, f.Name, f.From, f.To, f.Text)
			}
		}
		if passes {
			fmt.Fprintf(&got, "\n\t%+v %+v", sum.Stats.Tally, sum.Stats.Slots)
		}
		got.WriteString("\n")
	}
	if *update {
		require.NoError(t, os.WriteFile("testdata/verdicts.txt", []byte(got.String()), 0o644))
	}
	if want, err := os.ReadFile("testdata/verdicts.txt"); err != nil || got.String() != string(want) {
		t.Errorf("results differ from testdata/verdicts.txt (read error: %v; use -update to rewrite it):\n%s", err, &got)
	}
}

// A truncated or corrupt file is checked as far as it can be read, and never passes.
func TestBrokenFiles(t *testing.T) {
	good, bad := mustLoadHistory(t, "good-calm.jsonl"), mustLoadHistory(t, "bad-double-grant.jsonl")
	for text, want := range map[string]Verdict{
		good[:len(good)/2]: Unknown, good[:len(good)-1]: Unknown, good + "noise\n": Unknown, bad[:len(bad)-2]: False,
	} {
		if sum := mustCheckHistory(t, text, Tally{}); sum.Verdict != want || sum.Result("complete").Verdict != Unknown {
			t.Errorf("%s\n%+v, want %v", text, sum.Results, want)
		}
	}
	if _, sum, err := Read(strings.NewReader("noise\n"), Tally{}); err == nil || sum.Verdict != Unknown || sum.Result("store").Passes() {
		t.Errorf("without a header: %+v, %v", sum, err)
	}
	if text, err := json.Marshal([]Verdict{Unknown, True, False}); err != nil || string(text) != `["unknown","true","false"]` {
		t.Errorf("%s, %v", text, err)
	}
}

// A run passes if it meets every coverage minimum exactly, and is inconclusive if it misses any of them by one.
func TestCoverageMinimums(t *testing.T) {
	text := mustLoadHistory(t, "good-calm.jsonl")
	reached := mustCheckHistory(t, text, Tally{}).Stats.Tally
	if sum := mustCheckHistory(t, text, reached); sum.Verdict != True || reached.None() || !(Tally{}).None() {
		t.Errorf("exactly reached: %+v", sum.Results)
	}
	floors := map[string]Tally{
		"faults: pause": {Faults: map[fault.Kind]int{fault.Pause: 2}}, "faults: flush": {Faults: map[fault.Kind]int{fault.Flush: 1}},
	}
	for i, n := range reached.counters() {
		high := reached
		*high.counters()[i].value++
		floors[n.name] = high
	}
	for name, high := range floors {
		sum := mustCheckHistory(t, text, high)
		if r := sum.Result("coverage"); sum.Verdict != Unknown || findingCounts(t, r) != "too little" || !strings.HasPrefix(r.Findings[0].Text, name) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// An acquisition counts as contended only if it waited for a conflicting holder. A hold is written as "hold call return
// end" in milliseconds. The expected value lists each nonzero counter as {name count count}.
func TestTally(t *testing.T) {
	for text, want := range map[string]string{
		"hold 5 10 20; hold 0 10 11; hold 20 21 22": "[{acquisitions 3 3}]",
		"hold 5 10 20; hold 19 20 21":               "[{acquisitions 2 2} {contended acquisitions 1 1}]",
		"hold 0 1 30; hold 2 3 4; hold 29 31 32":    "[{acquisitions 3 3} {contended acquisitions 2 2}]",
		"hold 0 1 30 mode=shared; hold 2 3 20 mode=shared; hold 4 5 6 mode=shared client=1; hold 5 31 32 set=2": "[{acquisitions 4 4} " +
			"{contended acquisitions 1 1} {shared holds 3 3} {shared holds and permits that were held together 1 1} {holds in sets 1 1}]",
		"hold 0 1 30 mode=permit; hold 2 30 40 mode=permit": "[{acquisitions 2 2} {permits 2 2}]",
	} {
		h, records := mustParseHistory(t, strings.ReplaceAll(text, ";", "\n"))
		if tally := Records(h, records, Tally{}).Stats.Tally; fmt.Sprint(tally.Against(tally)) != want {
			t.Errorf("%s: %v, want %s", text, tally.Against(tally), want)
		}
	}
}

// The statistics of one history are added twice, so all counts double and all maximums stay the same. The times in the
// history are call, return and end, in milliseconds by default.
func TestStats(t *testing.T) {
	h, records := mustParseHistory(t, `
		try 0 999 outcome=fail
		try 1h 2h outcome=fail
		hold 4 10 15
		hold 5 190 200
		hold 6 170 180
		fault 6 7 : 6ms +1ms node 1 pause
		fault 7 8 : 7ms +1ms node 1 cut`)
	one := Records(h, records, Tally{}).Stats
	var s Stats
	s.Add(one)
	s.Add(one)
	// The lock is requested in ten periods of 100 ms, and held in the first three. The recovery phase is not counted.
	if s.Slots != (Slots{Wanted: 20, Held: 6}) || s.Slots.Part() != 0.3 || (Slots{}).Part() != 1 {
		t.Errorf("%+v", s.Slots)
	}
	if r := s.Recovery[fault.Pause]; r.N != 2 || r.Max != 164*ms || one.Recovery[fault.Pause].N != 1 || s.Never[fault.Cut] != 2 {
		t.Errorf("%d recoveries of up to %v, never %v", r.N, r.Max, s.Never)
	}
	if s.Holds != 6 || s.Faults[fault.Cut] != 2 || s.Waits.N != 6 || s.Waits.Max != 185*ms {
		t.Errorf("%+v, %d waits of up to %v", s.Tally, s.Waits.N, s.Waits.Max)
	}
}

// A wait ends at the original grant, and a downgrade counts neither as a wait nor as the recovery from a fault.
func TestStatsOfDowngradedAndResumedHolds(t *testing.T) {
	const ms = time.Millisecond
	h, records := mustParseHistory(t, `hold 0 1 20
		hold 20 20 30 client=1 mode=shared
		fault 10 40 nodes=1 : 10ms +30ms node 1 pause
		hold 45 90 100 granted=50`)
	s := Records(h, records, Tally{}).Stats
	if s.Waits.N != 2 || s.Waits.Max != 5*ms {
		t.Errorf("got %d waits of up to %v, want 2 waits of up to 5ms", s.Waits.N, s.Waits.Max)
	}
	if got := s.Recovery[fault.Pause].Max; got != 40*ms {
		t.Errorf("got a recovery time of %v, want 40ms", got)
	}
}

// After two histograms are merged, every quantile overestimates the exact value by at most one bucket width.
func TestSpread(t *testing.T) {
	var halves [2]Spread
	exact := []time.Duration{0, 1, 31, 32, 63, 64, 65, 1 << 40, 1<<63 - 1}
	for r := rand.New(rand.NewPCG(1, 1)); len(exact) < 1024; {
		exact = append(exact, time.Duration(r.ExpFloat64()*float64(20*ms)))
	}
	for i, d := range exact {
		halves[i%2].Take(d)
	}
	// s receives the histogram through JSON, as another process would.
	var s Spread
	text, err := json.Marshal(halves[0])
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &s))
	s.Add(&halves[1])
	slices.Sort(exact)
	for i, want := range exact {
		if got := s.Quantile(float64(i+1) / 1024); got < want || got-want > want/subBuckets {
			t.Errorf("quantile %d/1024 is %v, want %v", i+1, got, want)
		}
	}
	if s.N != 1024 || s.Max != exact[1023] || (&Spread{}).Quantile(0.5) != 0 {
		t.Errorf("got N = %d and Max = %v, want 1024 and %v, and a median of 0 if empty", s.N, s.Max, exact[1023])
	}
}
